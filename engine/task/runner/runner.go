package runner

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Runner is a control machine, as a task of the leader uses it.
type Runner struct {
	*control.Env
	*control.Writer
}

// Leadership says who may do the leader's work.
type Leadership int

const (
	// Following means that this machine must not act: another one leads, or the cluster store is being restored.
	Following Leadership = iota
	// Vacant means that no machine leads. A task may let this machine stand in, if its writes can't conflict.
	Vacant
	// Leading means that this machine is the leader.
	Leading
)

// Leadership returns this machine's part in a view of the cluster store.
func (r Runner) Leadership(view registry.View) Leadership {
	if _, isComplete := view.Get(registry.ClusterKey); !isComplete { // a restore writes this record last
		return Following
	}
	switch registry.MachineID(registry.Lookup[registry.Leader](view, registry.LeaderKey).GetMachine()) {
	case "":
		return Vacant
	case r.Machine:
		return Leading
	}
	return Following
}

// Leads reports whether this machine is the leader in a view of the cluster store.
func (r Runner) Leads(view registry.View) bool { return r.Leadership(view) == Leading }

// CommitAsLeader writes a transaction that was planned on a view. It fails with [registry.ErrPrecondition]
// if the leadership has changed since that view.
func (r Runner) CommitAsLeader(
	ctx context.Context, view registry.View, preconditions []registry.Precondition, ops []registry.Op,
) error {
	_, err := r.Commit(ctx, append(preconditions, view.Unchanged(registry.LeaderKey)), ops)
	return err
}

// Watch calls scan at first, and then after each change of the cluster store, until ctx ends. It pauses for
// coalesce before each call, which bounds the work in a cluster that changes all the time.
//
// scan starts a worker for each record that needs one. It returns the time after which it is due again even
// without a change; 0: never. Watch returns when all workers have ended, so they must end with ctx.
func (r Runner) Watch(ctx context.Context, coalesce time.Duration, scan func(*Workers) time.Duration) {
	var workers Workers
	defer workers.running.Wait()
	for backoff.Sleep(ctx, coalesce) {
		changed := r.Cache.Changed()
		var due <-chan time.Time
		if wait := scan(&workers); wait > 0 {
			due = time.After(wait)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-due:
		}
	}
}
