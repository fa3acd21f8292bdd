package migration

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Hook watches new runs. Make it with New.
type Hook struct {
	hook.Nop
	env       hook.Env
	list      func() ([]*store.Container, error)
	listeners Listeners
	servers   servers
	created   time.Time
	inherited func() containers // listed once, for the runs that are older than the hook
	wake      chan struct{}

	mu   sync.Mutex
	runs map[unit.Name]run
}

// containers are the living ones of each unit.
type containers map[unit.Name][]*store.Container

// New returns the hook for the containers that list returns. It keeps its files in dir.
func New(env hook.Env, dir string, list func() ([]*store.Container, error), listeners Listeners) *Hook {
	h := &Hook{
		env: env, list: list, listeners: listeners, servers: servers(dir), created: time.Now(),
		wake: make(chan struct{}, 1), runs: map[unit.Name]run{},
	}
	h.inherited = sync.OnceValue(h.containers)
	return h
}

// Annotate notes a unit's run, and reports its migration.
func (h *Hook) Annotate(u unit.Name, o *registry.Observed) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if o.MainPid == 0 || o.Active != "active" && o.Active != "reloading" {
		delete(h.runs, u)
		return
	}
	r := h.runs[u]
	if started := time.UnixMicro(o.MainStartUnixUs); !started.Equal(r.started) {
		r = run{started: started, health: o.Health, over: time.Since(started) >= hook.MigrationMax}
		r.isClosed = !r.over && h.servers.has(u)
		if started.Before(h.created) { // a restart of clusterd must not interrupt the report
			r = h.afterLook(u, r, h.inherited()[u])
		}
		hook.Signal(h.wake)
	}
	r.health = o.Health
	h.runs[u] = r
	o.Migrating = r.slow && !r.over
	o.NotListening = r.isNotListening()
	if r.slow && r.over {
		o.MigratedUnixUs = r.end.UnixMicro()
	}
}

// Notify forgets a unit that has left the machine.
func (h *Hook) Notify(_ context.Context, e hook.Event, u hook.Unit) error {
	if e == hook.Gone {
		return h.servers.remove(u.Name)
	}
	return nil
}

// Run looks at the runs for as long as one of them is new, or does not listen.
func (h *Hook) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.wake:
		}
		for len(h.watched()) > 0 && backoff.Sleep(ctx, h.pause()) {
			h.look(ctx)
		}
	}
}

func (h *Hook) pause() time.Duration {
	for _, r := range h.watched() {
		if !r.slow {
			return earlyInterval
		}
	}
	return lookInterval
}

func (h *Hook) watched() map[unit.Name]run {
	h.mu.Lock()
	defer h.mu.Unlock()
	runs := maps.Clone(h.runs)
	maps.DeleteFunc(runs, func(_ unit.Name, r run) bool { return r.over && !r.isNotListening() })
	return runs
}

func (h *Hook) look(ctx context.Context) {
	living := sync.OnceValue(h.containers)
	for u, was := range h.watched() {
		isYoung := time.Since(was.started).Abs() < lookInterval // the clock may have been set back
		hasOpened := was.isNotListening() && slices.ContainsFunc(living()[u], h.listeners.servesData)
		if isYoung && !hasOpened {
			continue
		}
		next := h.afterLook(u, was, living()[u])
		isNews := next.slow || was.isNotListening()
		if next != was && h.replace(u, was, next) && isNews {
			h.env.Units.Report(ctx, u)
		}
	}
}

// replace does nothing if the run has changed during the look.
func (h *Hook) replace(u unit.Name, was, next run) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.runs[u] != was {
		return false
	}
	h.runs[u] = next
	return true
}

// afterLook returns a run after a look at its containers. At the end of its start, it notes for the
// next run whether this one listens.
func (h *Hook) afterLook(u unit.Name, was run, own []*store.Container) run {
	prepares := slices.ContainsFunc(own, func(c *store.Container) bool { return h.listeners.prepares(c, was.health) })
	next := was.after(prepares, time.Now())
	var err error
	switch {
	case !was.end.IsZero() && !was.isClosed, next.end.IsZero():
	case slices.ContainsFunc(own, h.listeners.servesData):
		err = h.servers.add(u)
	case slices.ContainsFunc(own, (*store.Container).Running):
		err = h.servers.remove(u)
	}
	if err != nil {
		h.env.Log.Warn("not noted whether a unit listens; its next start may be misjudged", "unit", u, "error", err)
	}
	return next
}

func (h *Hook) containers() containers {
	all, err := h.list()
	if err != nil {
		h.env.Log.Warn("containers not listed; a release may not wait for their migrations", "error", err)
	}
	living := containers{}
	for _, c := range all {
		if u := unit.Name(c.Unit); c.Live != nil {
			living[u] = append(living[u], c)
		}
	}
	return living
}
