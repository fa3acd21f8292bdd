package control

import (
	"context"

	"github.com/clusterd/clusterd/registry/policy/visibility"
	"github.com/clusterd/clusterd/registry/status"
)

// Within returns the Env for a deployer's call: its snapshots hold only these sets.
func (e *Env) Within(sets []string) *Env {
	within := *e
	within.Registry, within.Notice = scoped{e.Registry, sets}, nil
	return &within
}

// Scope is for answers that don't come from a snapshot. It is nil unless e is a deployer's.
func (e *Env) Scope() *visibility.Scope {
	if r, ok := e.Registry.(scoped); ok {
		return visibility.New(e.Cache.View(), r.sets)
	}
	return nil
}

// scoped is the Registry of a deployer.
type scoped struct {
	whole Registry
	sets  []string
}

func (r scoped) Fresh(ctx context.Context) (*status.Snapshot, error) {
	p, err := r.whole.Fresh(ctx)
	return r.narrow(p), err
}

func (r scoped) Recent(ctx context.Context) (*status.Snapshot, error) {
	p, err := r.whole.Recent(ctx)
	return r.narrow(p), err
}

func (r scoped) Cached() *status.Snapshot { return r.narrow(r.whole.Cached()) }

func (r scoped) narrow(whole *status.Snapshot) *status.Snapshot {
	if whole == nil {
		return nil
	}
	p := status.New(visibility.New(whole.View, r.sets).View(), whole.Files, whole.Health, whole.Now)
	p.Stale = whole.Stale
	return p
}
