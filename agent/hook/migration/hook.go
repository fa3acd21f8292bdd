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
	"github.com/clusterd/clusterd/registry/backoff"
	"github.com/clusterd/clusterd/unit"
)

// Hook watches new runs. Make it with New.
type Hook struct {
	hook.Nop
	env       hook.Env
	list      func() ([]*store.Container, error)
	listeners Listeners
	created   time.Time
	inherited func() containers // listed once, for the runs that are older than the hook
	wake      chan struct{}

	mu   sync.Mutex
	runs map[unit.Name]run
}

// containers are the living ones of each unit.
type containers map[unit.Name][]*store.Container

// New returns the hook for the containers that list returns.
func New(env hook.Env, list func() ([]*store.Container, error), listeners Listeners) *Hook {
	h := &Hook{
		env: env, list: list, listeners: listeners, created: time.Now(),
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
		r = run{started: started, over: time.Since(started) >= hook.MigrationMax}
		if !r.over && started.Before(h.created) { // a restart of clusterd must not interrupt the report
			r = r.after(h.prepares(h.inherited()[u], o.Health), time.Now())
		}
		hook.Signal(h.wake)
	}
	r.health = o.Health
	h.runs[u] = r
	o.Migrating = r.slow && !r.over
	if r.slow && r.over {
		o.MigratedUnixUs = r.end.UnixMicro()
	}
}

// Run looks at the runs for as long as one of them is new.
func (h *Hook) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.wake:
		}
		for len(h.watched()) > 0 && backoff.Sleep(ctx, lookInterval) {
			h.look(ctx)
		}
	}
}

func (h *Hook) watched() map[unit.Name]run {
	h.mu.Lock()
	defer h.mu.Unlock()
	runs := maps.Clone(h.runs)
	maps.DeleteFunc(runs, func(_ unit.Name, r run) bool { return r.over })
	return runs
}

func (h *Hook) look(ctx context.Context) {
	living := sync.OnceValue(h.containers)
	for u, was := range h.watched() {
		if time.Since(was.started).Abs() < lookInterval { // the clock may have been set back
			continue
		}
		next := was.after(h.prepares(living()[u], was.health), time.Now())
		if next != was && h.replace(u, was, next) && next.slow {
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

func (h *Hook) prepares(own []*store.Container, health string) bool {
	return slices.ContainsFunc(own, func(c *store.Container) bool { return h.listeners.prepares(c, health) })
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
