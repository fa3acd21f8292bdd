package releaser

import (
	"context"
	"encoding/json"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/unit"
)

// Rollbacks begins the releases of operations that roll a set back with its volumes. Such a release
// has its operation's ID.
type Rollbacks struct{ Releaser Releaser }

// requestOf asks with the rights and the consent of the operator who has begun an operation; no lower role can.
func requestOf(o *registry.Operation) Request {
	return Request{
		ReleaseRequest: api.ReleaseRequest{BackTo: o.BackTo, Why: o.Why},
		Set:            o.Set,
		Caller:         control.Caller{ID: pki.Identity{Role: pki.Operator, Name: o.Who}, Operation: o.Id},
		Consent:        unprotect.Consent{Subjects: api.Subjects(o.Unprotected)},
	}
}

// Check makes the release's checks before anything is stopped. If the release only ends protections, the
// error is an [unprotect.Refusal], which the request for the operation may waive.
func (b Rollbacks) Check(ctx context.Context, o *registry.Operation) error {
	if err := api.CheckSetName(o.Set); err != nil {
		return err
	}
	record := registry.Lookup[registry.Set](b.Releaser.Cached().View, registry.SetKey(o.Set))
	if apps.IsBusy(record) {
		return api.Conflict("application %s: release %d is under way; wait for its end", o.Set, apps.Newest(record).Number)
	}
	if o.BackTo == 0 {
		return nil
	}
	p, err := b.Releaser.plan(ctx, requestOf(o), o.Id, true)
	if err != nil {
		return err
	}
	return unprotect.Refusal(p.Unprotects())
}

// Begin updates the operation's record in the transaction that begins the release.
func (b Rollbacks) Begin(ctx context.Context, o *registry.Operation) error {
	_, err := b.Releaser.Release(ctx, requestOf(o))
	return err
}

// commitFor is commit. For an operation, it writes that record together with the set's.
func (h Releaser) commitFor(ctx context.Context, caller control.Caller, set string, p plan) error {
	if caller.Operation == "" {
		return h.commit(ctx, p)
	}
	now, task := h.Cached(), operation.Task{Verb: operation.BeginRelease}
	o := volumestatus.Operation(now.View, caller.Operation)
	if o == nil || len(p.Set) == 0 || operation.Plan(now, o, operation.Elapsed{}).Task != task {
		return api.NoAnswer("it has changed during the rollback")
	}
	answer, err := json.Marshal(p.result(set, nil).Released)
	if err != nil {
		return err
	}
	step, commit := operation.Record(now, o, task, operation.Result{Released: answer}), h.Commit
	h.Writer = control.NewWriter(h.Env, h.Store, func(ctx context.Context, preconditions []registry.Precondition, ops []registry.Op) (registry.Revision, error) {
		last := len(ops) - 1
		if ops[last].Key != p.Precondition.Key {
			return commit(ctx, preconditions, ops)
		}
		if last > 0 { // the batch may be full
			if _, err := commit(ctx, preconditions, ops[:last]); err != nil {
				return 0, err
			}
		}
		return commit(ctx, append(step.Preconditions, p.Precondition), append(step.Ops, ops[last]))
	})
	return h.commit(ctx, p)
}

// keepStopped keeps an operation's release from starting the units that somebody has stopped meanwhile.
func keepStopped(p *status.Snapshot, id string, units []api.ReleaseUnit, states map[unit.Name]*registry.UnitState) {
	stop := volumestatus.Operation(p.View, id).GetStop()
	for i, u := range units {
		if !u.Start || !slices.Contains(stop, string(u.Name)) {
			continue
		}
		now := registry.Lookup[registry.Unit](p.View, registry.UnitKey(u.Name))
		if apps.StateOf(now) != nil && now.StoppedFor != id {
			states[u.Name] = proto.CloneOf(states[u.Name]) // instances share it
			units[i].Start, states[u.Name].Target = false, now.Target
		}
	}
}
