package purges

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/apps/purge"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/lib/backoff"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

const (
	// coalesce bounds the work in a cluster that changes all the time.
	coalesce = 200 * time.Millisecond
	// pauseMax is the longest time between two attempts, and between two looks at the clock, which may be set.
	pauseMax = 10 * time.Second
)

// Run continues purges and ends lifetimes while this machine leads, until ctx ends.
func (h Purger) Run(ctx context.Context) {
	var drivers sync.WaitGroup
	defer drivers.Wait()
	var driven sync.Map // the names of sets
	w := watcher{Purger: h}
	for backoff.Sleep(ctx, coalesce) {
		changed := h.Cache.Changed()
		view := h.Cache.View()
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
	h.Log.Info("end of an application", "set", set, "reason", "application "+set+" "+what, registry.EventKey, registry.EventRelease)
}

// request is for work whose author has agreed to its losses, and has passed the checks of their role.
func request(ctx context.Context, who string) *handler.Request {
	r := &handler.Request{Request: (&http.Request{Header: unprotect.Checked()}).WithContext(ctx)}
	r.Caller.ID = pki.Identity{Role: pki.Operator, Name: who}
	return r
}

// watcher follows the lifetimes.
type watcher struct {
	Purger
	watched map[string]watched // by set
}

// watched keeps a pass from reading all units for each lifetime.
type watched struct {
	checked registry.Revision // of the set's record, when the lifetime was last found to be valid for it
	retry   time.Time         // no step is tried before
}

// pass looks at each lifetime, and returns the time until the next pass is due; 0: none is.
func (w *watcher) pass(ctx context.Context, view registry.View) (wait time.Duration) {
	before := w.watched
	w.watched = map[string]watched{}
	for set, rec := range registry.Under[string](view, registry.LifetimesPrefix) {
		l, err := registry.Decode[registry.Lifetime](rec)
		if err != nil || l.Epoch != purge.EpochOf(view) || !w.leads(view) {
			continue
		}
		one := before[set]
		record, precondition, _ := apps.Read(view, set) // one that can't be read has no release under way
		_, left := purge.TermOf(view, set, l).Next(w.Now())
		isDue := left <= 0 && !apps.IsBusy(record)
		if (isDue || one.checked != precondition.Modified) && time.Now().After(one.retry) {
			one = w.look(ctx, set, precondition.Modified)
		}
		w.watched[set] = one
		if wait = cmp.Or(wait, pauseMax); left > 0 {
			wait = min(wait, left)
		}
	}
	return wait
}

// look takes a lifetime's next step, if one is due.
func (w *watcher) look(ctx context.Context, set string, record registry.Revision) watched {
	var step lifetimeStep
	hasWritten, err := w.update(request(ctx, ""), func(p *status.Snapshot) (transaction, error) {
		step = w.planStep(p, set)
		return step.transaction, nil
	})
	if hasWritten && step.news != "" {
		w.event(set, step.news)
	}
	if err != nil && ctx.Err() == nil {
		w.Log.Warn("lifetime not checked", "set", set, "error", err)
	}
	if err != nil || step.isRefused {
		return watched{retry: time.Now().Add(pauseMax)}
	}
	return watched{checked: record}
}

type lifetimeStep struct {
	transaction
	news      string // for an event
	isRefused bool
}

// planStep drops a lifetime that is void, binds a new one to its set, announces its end, or begins the purge.
func (h Purger) planStep(p *status.Snapshot, set string) (step lifetimeStep) {
	key := registry.LifetimeKey(set)
	l := registry.Lookup[registry.Lifetime](p.View, key)
	if l == nil || l.Epoch != purge.EpochOf(p.View) {
		return step
	}
	if why := purge.WhyVoid(p, set, l); why != "" {
		return lifetimeStep{transaction: about(p.View, set, deletion(key)), news: "has no lifetime any more: " + why}
	}
	rec, exists := p.View.Get(registry.SetKey(set))
	term := purge.TermOf(p.View, set, l)
	switch next, left := term.Next(p.Now); {
	case exists && l.SetCreated == 0:
		l.SetCreated = int64(rec.Created)
	case left > 0, apps.IsBusy(registry.Lookup[registry.Set](p.View, rec.Key)): // the release's end renews it
		return step
	case next == purge.Announce:
		l.AnnouncedUnixMs = p.Now.UnixMilli()
		l.Obstacle = ""
		step.news = fmt.Sprintf("will be purged with its data in %s, at the end of its lifetime; the next apply renews that",
			phrase.Age(term.End(p.Now).Sub(p.Now)))
	default:
		out, err := h.propose(p, authorOf(set, l), set, false)
		if err == nil {
			news := "has reached the end of its lifetime, which " + l.Who + " gave it, and is being purged"
			return lifetimeStep{transaction: out.transaction, news: news}
		}
		step.isRefused = true
		if l.Obstacle == clip(err.Error()) {
			return step
		}
		l.Obstacle = clip(err.Error())
	}
	step.transaction = about(p.View, set, registry.Op{Key: key, Value: registry.Encode(l)})
	return step
}

func authorOf(set string, l *registry.Lifetime) control.Caller {
	if l.ByDeployer {
		return control.Caller{ID: pki.Identity{Role: pki.Deployer, Name: l.Who}, Sets: []string{set}}
	}
	return control.Caller{ID: pki.Identity{Role: pki.Operator, Name: l.Who}}
}

// clip keeps a record small.
func clip(text string) string {
	const bytesMax = 1 << 10
	return text[:min(len(text), bytesMax)]
}
