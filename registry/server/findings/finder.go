package findings

import (
	"context"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
)

// Finder lists problems.
type Finder struct {
	Whole    *control.Env
	Seen     *control.Env    // what the caller sees of the cluster
	Subjects []handler.Route // the API's other routes, for that caller
}

// Route answers [attention.Call].
func (f Finder) Route() handler.Route {
	return handler.JSON(attention.Call, func(r *handler.Request, _ api.None) (*attention.Report, error) {
		report, err := f.Find(r.Context(), r.Caller, r)
		return &report, err
	})
}

// Turn bounds how many callers go through all units at once.
type Turn interface {
	AwaitListTurn() error
	EndTurn()
}

// Unqueued is the Turn of a caller that waits for no other.
type Unqueued struct{}

// AwaitListTurn returns at once.
func (Unqueued) AwaitListTurn() error { return nil }

// EndTurn does nothing.
func (Unqueued) EndTurn() {}

// Find returns the problems that a caller may see.
func (f Finder) Find(ctx context.Context, who control.Caller, turn Turn) (attention.Report, error) {
	whole, err := f.Whole.Recent(ctx)
	if err != nil {
		return attention.Report{}, err
	}
	ctx = handler.WithSnapshot(ctx, whole)
	p, err := f.Seen.Recent(ctx)
	if err == nil {
		err = turn.AwaitListTurn()
	}
	if err != nil {
		return attention.Report{}, err
	}
	cluster := attention.Cluster{Stale: whole.Stale, Now: p.Now}
	cluster.Units = func(yield func(api.Unit) bool) {
		defer turn.EndTurn() // some subjects go on to wait for other machines
		unitstatus.Of(p).List(nil)(yield)
	}
	if api.MachinesCall.Allow.Has(who.ID.Role) {
		cluster.Machines = p.AllMachines(nil)
	}
	return attention.Evaluate(ctx, cluster, subjects{f.Subjects, who}), nil
}
