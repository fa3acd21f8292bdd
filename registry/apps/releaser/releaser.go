package releaser

import (
	"cmp"
	"context"
	"crypto/rand"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/apply"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
	"github.com/clusterd/clusterd/registry/status"
)

// Releaser begins the releases of applications.
type Releaser struct {
	apply.Applier
	// TakeSnapshots takes a snapshot of the replicated volumes of a release that is about to begin. Its notes
	// name the volumes that have got none.
	TakeSnapshots func(context.Context, control.Caller, Snapshots) (notes []string, err error)
}

// Snapshots asks for the snapshots from before a release.
type Snapshots struct {
	Set, ID       string                                 // of the release
	Volumes       func(*status.Snapshot) map[string]bool // returns the volumes that the release's units name
	NeedsSnapshot bool                                   // a missing snapshot refuses the release
}

// Request asks for a release of an application, with the rights of a caller.
type Request struct {
	api.ReleaseRequest
	Set     string
	Caller  control.Caller
	Consent unprotect.Consent
	// AwaitTurn delays a dry run of many units until the server has the memory for it; nil: it never waits.
	AwaitTurn func(units, bytes int) error
}

// Result is a release that has begun, or waits in its application's queue.
type Result struct {
	Released *api.Released
	Changes  []api.Change // what the release does to each unit, for the audit log
	Joins    bool         // an equal release was under way, so nothing was written
}

// Release stores the files, and then begins or queues the release with one write.
func (h Releaser) Release(ctx context.Context, in Request) (Result, error) {
	id := cmp.Or(in.Caller.Operation, rand.Text())
	return h.carryOut(ctx, in.Caller, in.Set, func() (plan, error) { return h.plan(ctx, in, id, false) })
}

// DryRun makes every check of Release, and writes nothing.
func (h Releaser) DryRun(ctx context.Context, in Request) (*api.DryRun, error) {
	p, err := h.plan(ctx, in, rand.Text(), true)
	if err != nil {
		return nil, err
	}
	answer := p.DryRun()
	answer.Joins = len(p.Set) == 0
	return answer, nil
}

// BeginWaiting plans a waiting release again, and begins it with the rights of its author. It returns
// [ErrNotDue] if the release is no longer the next one in its application's queue.
func (h Releaser) BeginWaiting(ctx context.Context, set string, due *registry.Release) error {
	id := pki.Identity{Role: pki.Role(due.Turn.GetRole()), Name: due.Who}
	author := control.Caller{ID: id, Sets: due.Turn.GetSets()}
	_, err := h.carryOut(ctx, author, set, func() (plan, error) { return h.replan(ctx, author, set, due.Id) })
	return err
}
