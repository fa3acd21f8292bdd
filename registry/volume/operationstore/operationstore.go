package operationstore

import (
	"context"
	"errors"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/operation"
)

// ErrOutdated says that an operation no longer wants a task's result.
var ErrOutdated = errors.New("the operation has gone on meanwhile")

var errUnchanged = errors.New("the record stays as it is")

// Record stores a task's result, if the operation still wants it.
func Record(
	ctx context.Context, w *control.Writer, id string, t operation.Task, r operation.Result,
	wanted func(*status.Snapshot, *registry.Operation) bool,
) error {
	return Update(ctx, w, func(p *status.Snapshot) (operation.Step, error) {
		if o := volumestatus.Operation(p.View, id); o != nil && wanted(p, o) {
			return operation.Record(p, o, t, r), nil
		}
		return operation.Step{}, ErrOutdated
	})
}

// Update is [control.Writer.Update] for a step, which may be empty.
func Update(ctx context.Context, w *control.Writer, plan func(*status.Snapshot) (operation.Step, error)) error {
	_, err := w.Update(ctx, func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		step, err := plan(p)
		if err == nil && len(step.Ops) == 0 {
			err = errUnchanged
		}
		return step.Preconditions, step.Ops, err
	})
	if errors.Is(err, errUnchanged) {
		return nil
	}
	return err
}
