package purges

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/backoff"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/sets"
	"github.com/clusterd/clusterd/registry/sets/purge"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/phrase"
	"github.com/clusterd/clusterd/registry/unprotect"
)

const (
	// coalesce bounds the work in a cluster that changes all the time.
	coalesce = 200 * time.Millisecond
	// pauseMax is the longest time between two attempts.
	pauseMax = 10 * time.Second
)

// Run continues purges and ends lifetimes while this machine leads, until ctx ends. The other control
// machines run it too, so that their countdowns are under way when they take over.
func (h Purger) Run(ctx context.Context) {
	var drivers sync.WaitGroup
	defer drivers.Wait()
	var driven sync.Map // the names of sets
	w := watcher{Purger: h, started: time.Now()}
	for backoff.Sleep(ctx, coalesce) {
		changed := h.Copy.Changed()
		view := h.Copy.View()
		for set := range registry.Under[string](view, registry.PurgesPrefix) {
			if _, hasDriver := driven.LoadOrStore(set, true); !hasDriver {
				drivers.Go(func() {
					defer driven.Delete(set)
					h.drive(ctx, set)
				})
			}
		}
		var due <-chan time.Time
		if wait := w.pass(ctx, view); wait > 0 {
			due = time.After(wait)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-due:
		}
	}
}

func (h Purger) leads(view registry.View) bool {
	_, isWhole := view.Get(registry.ClusterKey) // a restore writes it last
	leader := registry.Lookup[registry.Leader](view, registry.LeaderKey)
	return isWhole && registry.MachineID(leader.GetMachine()) == h.Machine
}

// event logs what has become of a set, for clusterctl events.
func (h Purger) event(set, what string) {
	h.Log.Info("end of a set", "set", set, "reason", "set "+set+" "+what, registry.EventKey, registry.EventRelease)
}

// request is for work whose author has agreed to its losses, and has passed the checks of their role.
func request(ctx context.Context, who string) *handler.Request {
	r := &handler.Request{Request: (&http.Request{Header: unprotect.Given()}).WithContext(ctx)}
	r.Caller.ID = pki.Identity{Role: pki.Operator, Name: who}
	return r
}

// watcher counts the lifetimes down.
type watcher struct {
	Purger
	started time.Time
	watched map[string]*watched // by set
}

type watched struct {
	purge.Countdown
	isAnnounced bool
	checked     registry.Revision // of the set's record, when the lifetime was last found to be valid for it
	retry       time.Time         // no attempt to end it is made before
}

// pass looks at each lifetime, and returns the time until the next pass is due; 0: none is.
func (w *watcher) pass(ctx context.Context, view registry.View) (wait time.Duration) {
	before := w.watched
	w.watched = map[string]*watched{}
	for set, rec := range registry.Under[string](view, registry.LifetimesPrefix) {
		l, err := registry.Decode[registry.Lifetime](rec)
		if err != nil || l.Epoch != purge.EpochOf(view) {
			continue
		}
		one := before[set]
		if term := purge.TermOf(view, set, l); one == nil || one.Term != term {
			one = &watched{Countdown: purge.Count(term, w.Now(), time.Since(w.started))}
		}
		w.watched[set] = one
		if !w.leads(view) {
			continue
		}
		if next := w.look(ctx, view, set, one); next > 0 && (wait == 0 || next < wait) {
			wait = next
		}
	}
	return wait
}

// look does what is due for one lifetime, and returns the time until its next step.
func (w *watcher) look(ctx context.Context, view registry.View, set string, one *watched) time.Duration {
	if pause := time.Until(one.retry); pause > 0 {
		return pause
	}
	record, guard, _ := sets.Read(view, set) // one that can't be read has no release under way
	left := one.Left(w.Now(), time.Since(w.started))
	isCounting := !sets.IsBusy(record) // the end of a release renews the lifetime
	if isCounting && !one.isAnnounced && left <= one.Notice() {
		one.isAnnounced = true
		w.event(set, fmt.Sprintf("will be purged with its data in %s, at the end of its lifetime; the next apply renews that",
			phrase.Age(left)))
	}
	isOver := isCounting && left <= 0
	if isOver || one.checked != guard.Modified {
		err := w.settle(ctx, set, one.Term, isOver)
		if err != nil && ctx.Err() == nil {
			w.Log.Warn("lifetime not checked", "set", set, "error", err)
		}
		if err != nil || isOver {
			one.retry = time.Now().Add(pauseMax)
			return pauseMax
		}
		one.checked = guard.Modified
	}
	if isCounting && !one.isAnnounced {
		return left - one.Notice()
	}
	return left
}

// settle drops a lifetime that is void, binds a new one to its set, or begins the purge if the term is over.
func (w *watcher) settle(ctx context.Context, set string, term purge.Term, isOver bool) error {
	key := registry.LifetimeKey(set)
	var news string
	hasWritten, err := w.update(request(ctx, ""), func(p *status.Snapshot) (transaction, error) {
		news = ""
		l := registry.Lookup[registry.Lifetime](p.View, key)
		if l == nil || l.Epoch != purge.EpochOf(p.View) {
			return transaction{}, nil
		}
		if why := purge.WhyVoid(p, set, l); why != "" {
			news = "has no lifetime any more: " + why
			return about(p.View, set, deletion(key)), nil
		}
		rec, exists := p.View.Get(registry.SetKey(set))
		switch {
		case exists && l.SetCreated == 0:
			l.SetCreated = int64(rec.Created)
		case !isOver || purge.TermOf(p.View, set, l) != term:
			return transaction{}, nil
		default:
			out, err := w.propose(p, authorOf(set, l), set)
			if err == nil {
				news = "has reached the end of its lifetime, which " + l.Who + " gave it, and is being purged"
				return out.transaction, nil
			}
			if l.Obstacle == clip(err.Error()) {
				return transaction{}, nil
			}
			l.Obstacle = clip(err.Error())
		}
		return about(p.View, set, registry.Op{Key: key, Value: registry.Encode(l)}), nil
	})
	if hasWritten && news != "" {
		w.event(set, news)
	}
	return err
}

func authorOf(set string, l *registry.Lifetime) handler.Caller {
	if l.ByDeployer {
		return handler.Caller{ID: pki.Identity{Role: pki.Deployer, Name: l.Who}, Sets: []string{set}}
	}
	return handler.Caller{ID: pki.Identity{Role: pki.Operator, Name: l.Who}}
}

// clip keeps a record small.
func clip(text string) string {
	const bytesMax = 1 << 10
	return text[:min(len(text), bytesMax)]
}
