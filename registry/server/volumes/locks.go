package volumes

import (
	"context"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/unit/run"
)

// Locker reserves this machine's volumes for operations. The machine ends a lock by itself.
type Locker interface {
	Lock(context.Context, volumecalls.Lock) error
	// Discard deletes volumes and their partial copies, if the operation has locked them.
	Discard(context.Context, volumecalls.Lock) (volumecalls.Discarded, error)
}

func (h handlers) checkLock(in volumecalls.Lock) error {
	if h.store == nil {
		return control.RunsNothing()
	}
	if len(in.Volumes) == 0 || slices.ContainsFunc(in.Volumes, func(name string) bool { return !run.IsName(name) }) {
		return api.BadRequest("%q are not names of volumes", in.Volumes)
	}
	return checkOperationID(in.Operation)
}

func (h handlers) lockVolumes(r *handler.Request, in volumecalls.Lock) error {
	if err := h.checkLock(in); err != nil {
		return err
	}
	r.Audit.Add("operation", in.Operation, "volume", strings.Join(in.Volumes, " "))
	return h.store.Lock(r.Context(), in)
}

func (h handlers) discardCopy(r *handler.Request, in volumecalls.Lock) (*volumecalls.Discarded, error) {
	if err := h.checkLock(in); err != nil {
		return nil, err
	}
	r.Audit.Add("operation", in.Operation, "volume", strings.Join(in.Volumes, " "))
	out, err := h.store.Discard(context.WithoutCancel(r.Context()), in) // it may take longer than the caller waits
	return &out, err
}
