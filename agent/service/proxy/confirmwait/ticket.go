package confirmwait

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/volume/replica/confirm"
	"github.com/clusterd/clusterd/registry/ingress"
)

// ErrTimeout says that a primary has not confirmed in time. The write may or may not be durable.
var ErrTimeout = errors.New("no confirmation came in time")

// Ticket is what one request knows of its route's datasets. One goroutine uses it.
type Ticket struct {
	set  *Set
	wake chan struct{}

	route    string
	noted    []note
	lost     error // why no confirmation can come any more
	released bool  // its route has given up the option

	always    bool      // only a confirmation that includes a standby counts
	check     *check    // the last one that it has waited for
	waitBegan time.Time // of the present Wait
	wasAlone  bool
}

// note is a dataset of a ticket.
type note struct {
	ingress.Dataset        // its stretch is the first that was known, and its primary the last
	queue           *queue // where it waits, or has waited, in the present Wait

	leftAt time.Time // when the owner took it out of the route; zero: the route has it
}

// Open returns a ticket, which the caller must close.
func (s *Set) Open() *Ticket {
	t := &Ticket{set: s, wake: make(chan struct{}, 1)}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tickets[t] = true
	return t
}

// Close ends a ticket, which may be nil.
func (t *Ticket) Close() {
	if t == nil {
		return
	}
	t.set.mu.Lock()
	defer t.set.mu.Unlock()
	delete(t.set.tickets, t)
	t.leaveCheck()
}

func (t *Ticket) leaveCheck() {
	if t.check != nil {
		delete(t.check.waiting, t)
		t.check = nil
	}
}

// Changed signals that [Ticket.Note] may have another result now. The ticket may be nil.
func (t *Ticket) Changed() <-chan struct{} {
	if t == nil {
		return nil
	}
	return t.wake
}

// WasAlone reports whether a primary has confirmed the request's writes without a standby.
func (t *Ticket) WasAlone() bool {
	t.set.mu.Lock()
	defer t.set.mu.Unlock()
	return t.wasAlone
}

// IsLost reports whether no Wait can succeed any more. The ticket may be nil, and any goroutine may ask.
func (t *Ticket) IsLost() bool {
	if t == nil {
		return false
	}
	t.set.mu.Lock()
	defer t.set.mu.Unlock()
	return t.lost != nil
}

// Note is due right before each attempt to forward the request. After an error, which says why no
// write could be confirmed now, the request must not be forwarded. Unless the error is
// [ErrLongPause], the request should wait for [Ticket.Changed].
func (t *Ticket) Note(route string) error {
	t.set.mu.Lock()
	defer t.set.mu.Unlock()
	t.route, t.noted, t.lost, t.released = route, t.noted[:0], nil, false
	t.leaveCheck()
	r, confirms := t.set.routes[route]
	if !confirms {
		return errNoDataset
	}
	if err := r.refusal(); err != nil {
		return err
	}
	t.always = r.always
	for _, d := range r.datasets {
		if r.always {
			if err := t.set.checkOf(d).admit(t); err != nil {
				return err
			}
		}
		t.noted = append(t.noted, note{Dataset: d})
	}
	return nil
}

// AwaitNote repeats [Ticket.Note] until it succeeds, the pause is long, or ctx ends.
func (t *Ticket) AwaitNote(ctx context.Context, route string) error {
	for {
		err := t.Note(route)
		if err == nil || errors.Is(err, ErrLongPause) {
			return err
		}
		select {
		case <-t.wake:
		case <-ctx.Done():
			return err
		}
	}
}

func notReady(d ingress.Dataset) error {
	if d.Electing {
		return fmt.Errorf("volume %s is getting a new primary", d.Name)
	}
	return fmt.Errorf("the primary of volume %s has not reported yet", d.Name)
}

// follow takes the set's new table. A dataset that has left the table is still asked at its last primary.
// mayRelax says that a weaker option in that table is the owner's decision.
func (t *Ticket) follow(mayRelax bool) {
	t.forgetFormer()
	r, confirms := t.set.routes[t.route]
	optedOut := mayRelax && !confirms
	t.always = r.always || t.always && !mayRelax
	for _, d := range r.datasets {
		if !slices.ContainsFunc(t.noted, func(n note) bool { return n.Name == d.Name }) {
			t.noted = append(t.noted, note{Dataset: d})
		}
	}
	for i := range t.noted {
		n := &t.noted[i]
		if slices.ContainsFunc(r.datasets, func(d ingress.Dataset) bool { return d.Name == n.Name }) {
			n.leftAt = time.Time{}
		} else if mayRelax && len(r.datasets) > 0 && n.leftAt.IsZero() {
			n.leftAt = time.Now()
		}
		switch now, listed := t.set.datasets[n.Name]; {
		case !listed:
		case n.Stretch == 0, n.Stretch == now.Stretch:
			n.Dataset = now
		case !n.isConfirmed(t):
			t.fail(n.Name)
		}
	}
	t.released = !confirms && (t.released || optedOut) // a stream may see the option come back
	t.signal()
}

// forgetFormer drops the datasets that left the route longer ago than any answer waits. A stream may last
// for months, and their last primaries stop answering for them.
func (t *Ticket) forgetFormer() {
	t.noted = slices.DeleteFunc(t.noted, func(n note) bool {
		return n.queue == nil && !n.leftAt.IsZero() && time.Since(n.leftAt) > confirm.WaitMax
	})
}

func (n note) isConfirmed(t *Ticket) bool { return n.queue != nil && !n.queue.has(t) }

func (t *Ticket) fail(dataset string) {
	t.lost = fmt.Errorf("volume %s: %w", dataset, confirm.ErrLost)
	t.signal()
}

func (t *Ticket) signal() {
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

// Wait returns nil when all that was written before the call is durable. Its error is
// [confirm.ErrLost], [ErrTimeout] or that of ctx.
func (t *Ticket) Wait(ctx context.Context, limit time.Duration) error {
	t.waitBegan = time.Now() // no queue has the ticket yet
	defer t.leaveQueues()
	deadline := time.NewTimer(limit)
	defer deadline.Stop()
	for {
		missing, err := t.advance()
		if missing == nil || err != nil {
			return err
		}
		select {
		case <-t.wake:
		case <-ctx.Done():
			return ctx.Err()
		case <-deadline.C:
			if missing, err = t.advance(); missing == nil || err != nil {
				return err
			}
			return fmt.Errorf("%w: %v", ErrTimeout, missing)
		}
	}
}

// advance joins the queues that the ticket is not in yet, and says why it must go on waiting.
func (t *Ticket) advance() (missing, lost error) {
	t.set.mu.Lock()
	defer t.set.mu.Unlock()
	t.forgetFormer()
	for _, n := range t.noted { // a stretch may have ended after the last Wait's confirmation
		now, listed := t.set.datasets[n.Name]
		hasEnded := listed && now.Stretch != n.Stretch
		if hasEnded && n.queue == nil {
			t.fail(n.Name)
		}
	}
	if t.lost != nil || t.released {
		return nil, t.lost
	}
	for i := range t.noted {
		n := &t.noted[i]
		if n.Stretch == 0 {
			missing = notReady(n.Dataset)
			continue
		}
		if n.queue == nil {
			n.queue = t.set.join(t, n.Dataset)
		}
		if n.queue.has(t) {
			missing = n.queue.delay()
		}
	}
	return missing, nil
}

func (t *Ticket) leaveQueues() {
	t.set.mu.Lock()
	defer t.set.mu.Unlock()
	for i := range t.noted {
		if n := &t.noted[i]; n.queue != nil {
			n.queue.leave(t)
			n.queue = nil
		}
	}
}
