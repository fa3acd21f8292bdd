package sim

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// link is what connects one run of a program to the registry.
type link struct {
	*machine
	who     string
	of      *link       // of the program that this one is a part of; nil: it is a program
	to      int         // which registry it leads to, by how often that was restored before
	from    int         // the address it began at, by how often the machine had moved before
	crashed atomic.Bool // the program is gone; what is left of it does nothing
	killed  func() bool // the same for a replicator, which has only a log; nil for others
	watches atomic.Int64
}

var _ registry.Store = (*link)(nil)

const (
	latency = 4 * time.Millisecond // at most, of a call or a watch when all is well
	lateMax = 12 * time.Second     // the same when it isn't
	givesUp = 7 * time.Second      // after which a program gives up waiting for an answer, if not earlier
)

// severed says that nothing gets through, or ever will: the registry is another one.
func (l *link) severed() bool { return l.cut || l.to != l.restores }

// moved says that the machine no longer has the address at which the link began.
func (l *link) moved() bool { return l.from != l.moves }

// gone says that the program crashed.
func (l *link) gone() bool { return l.crashed.Load() || l.of != nil && l.of.gone() }

// call runs a function against the registry; the function returns the registry's answer.
func (l *link) call(ctx context.Context, text string, do func() error) error {
	if l.gone() {
		return fmt.Errorf("%s: %w", text, registry.ErrNoAnswer)
	}
	var failed error
	if err := l.ask(ctx, &question{who: l.who, text: text, do: func() { failed = do() }, fate: l.fate}); err != nil {
		return err
	}
	return failed
}

// call is a call on its way to the registry.
type call struct {
	*link
	*question
}

// fate decides what becomes of a call.
func (l *link) fate(q *question) {
	c := call{l, q}
	d := l.dice(q.who + q.text)
	takes := d.upTo(latency)
	switch {
	case l.severed(), l.moved():
		c.unanswered()
		return
	case d.sometimes(l.trouble.lose):
		l.say("%s: %q is lost", l.who, q.text)
		c.unanswered()
		return
	case d.sometimes(l.trouble.lose):
		l.say("%s: the answer to %q is lost", l.who, q.text)
		l.after(takes, func() {
			if l.to == l.restores {
				q.do()
			}
			c.unanswered()
		})
		return
	case d.sometimes(l.trouble.delay):
		takes = d.upTo(pick(d, 3*time.Second, 3*time.Second, lateMax)) // after a few, nobody waits for it
		l.say("%s: %q takes %v", l.who, q.text, takes.Round(time.Millisecond))
	}
	l.overtake(q, takes)
	l.after(takes, c.arrive)
}

func (c call) unanswered() {
	c.after(givesUp, func() { c.answered <- fmt.Errorf("%s: %w", c.text, registry.ErrNoAnswer) })
}

// arrive lets the registry do what it is asked, unless something holds the call up.
func (c call) arrive() {
	switch {
	case c.link.severed():
		c.unanswered()
		return
	case c.stalled:
		c.held = append(c.held, c)
		return
	case c.stumbles("before it could "+c.text, c.link):
		return
	}
	c.do()
	if c.dice(c.question.who + "again" + c.text).sometimes(c.trouble.repeat) {
		c.say("%s: %q comes twice", c.question.who, c.text)
		c.do()
	}
	if !c.stumbles("right after "+c.text, c.link) {
		c.answered <- nil
	}
}

func (l *link) Range(ctx context.Context, r registry.Range) (registry.Snapshot, error) {
	var got registry.Snapshot
	err := l.call(ctx, "read "+r.From, func() (err error) {
		got, err = l.store.Range(context.Background(), r)
		return err
	})
	if err != nil {
		return registry.Snapshot{}, err
	}
	return got, nil
}

func (l *link) List(ctx context.Context, r registry.Range, how registry.Listing, each func(registry.Part)) error {
	var parts []registry.Part
	err := l.call(ctx, "list "+r.From, func() error {
		parts = nil
		return l.store.List(context.Background(), r, how, func(p registry.Part) { parts = append(parts, p) })
	})
	if err != nil {
		return err
	}
	for _, p := range parts {
		each(p)
	}
	return nil
}

func (l *link) Commit(
	ctx context.Context, preconditions []registry.Precondition, ops []registry.Op,
) (registry.Revision, error) {
	text := "write"
	for _, op := range ops {
		text += " " + op.Key + op.Delete.From
	}
	var at registry.Revision
	err := l.call(ctx, text, func() (err error) {
		if at, err = l.commit(preconditions, ops); err == nil {
			l.actsFor(text)
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	return at, nil
}

// commit is the registry's handling of a transaction. A full registry takes deletions only.
func (w *world) commit(preconditions []registry.Precondition, ops []registry.Op) (registry.Revision, error) {
	for _, op := range ops {
		if w.full && op.Key != "" {
			return 0, fmt.Errorf("write: %w", registry.ErrFull)
		}
	}
	return w.store.Commit(context.Background(), preconditions, ops)
}

func (l *link) OpsMax() int { return registry.OpsMin }

func (l *link) Grant(ctx context.Context, id registry.LeaseID, ttl time.Duration) (registry.LeaseID, error) {
	var got registry.LeaseID
	err := l.call(ctx, "make lease", func() (err error) {
		if l.full {
			return fmt.Errorf("make lease: %w", registry.ErrFull)
		}
		to := id
		if to == 0 { // an id that no registry has used: etcd picks them at random
			l.leases++
			to = l.leases
		}
		got, err = l.store.Grant(context.Background(), to, ttl)
		return err
	})
	if err != nil {
		return 0, err
	}
	return got, nil
}

func (l *link) KeepAlive(ctx context.Context, id registry.LeaseID) (time.Duration, error) {
	var ttl time.Duration
	err := l.call(ctx, fmt.Sprint("keep lease ", id), func() (err error) {
		ttl, err = l.store.KeepAlive(context.Background(), id)
		return err
	})
	if err != nil {
		return 0, err
	}
	return ttl, nil
}

func (l *link) Revoke(ctx context.Context, id registry.LeaseID) error {
	return l.call(ctx, fmt.Sprint("end lease ", id), func() error { return l.store.Revoke(context.Background(), id) })
}
