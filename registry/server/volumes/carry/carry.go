// Package carry passes a unit's StateDirectory= from its former machine to its new one.
//
// A machine gets only what the leader has named in its assignment. Package registry/calls
// describes the steps.
package carry

import (
	"context"
	"io"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
)

// Store has this machine's directories.
type Store interface {
	// GiveDirectory carries out a step, and writes its answer to w.
	GiveDirectory(ctx context.Context, in calls.CarryRequest, w io.Writer) error
}

type handlers struct {
	*control.Env
	*control.Remote
	store Store
}

// Routes are the calls of both machines. The store is nil on a machine without volumes.
func Routes(e *control.Env, remote *control.Remote, store Store) []handler.Route {
	h := handlers{e, remote, store}
	return []handler.Route{handler.Stream(calls.CarryCall, h.relay), handler.Stream(calls.LocalCarryCall, h.give)}
}

func (h handlers) relay(r *handler.Request, in calls.CarryRequest) error {
	caller := registry.MachineID(r.Caller.ID.Name)
	p, err := h.Fresh(r.Context())
	if err != nil {
		return err
	}
	if _, isRemoved := p.View.Get(registry.RemovedKey(caller)); isRemoved {
		return control.RemovedError(caller)
	}
	if err := check(p, caller, in); err != nil {
		return err
	}
	in.Disk = registry.Lookup[registry.Volume](p.View, registry.VolumeKey(in.From, in.Directory)).GetDisk()
	client, err := h.Peer(p, in.From)
	if err != nil {
		return err
	}
	return r.Stream(func(ctx context.Context, out io.Writer) (int, error) {
		_, err := rpc.Copy(ctx, client, calls.LocalCarryCall, in, out)
		return 0, control.MachineError(p, in.From, err)
	})
}

// check says why a machine may not ask for a step.
func check(p *status.Snapshot, caller registry.MachineID, in calls.CarryRequest) error {
	v := p.View
	a := registry.Lookup[registry.Assignment](v, registry.AssignmentKey(caller, in.Unit))
	if a == nil || a.Target == registry.Target_GONE || in.From == caller {
		return api.Refused("fetch %s: %s has not moved to machine %s", in.Directory, in.Unit, caller.Short())
	}
	if in.Step != calls.CarryDiscard {
		_, isNamed := a.Carry.GetUsed()[in.Directory]
		if !isNamed || a.Carry.Machine != string(in.From) {
			return api.Refused("fetch %s: it is not to follow %s from machine %s", in.Directory, in.Unit, in.From.Short())
		}
		return checkLeft(p, in)
	}
	// The assignment names the directory only until the new machine has reported it.
	former := registry.Lookup[registry.Volume](v, registry.VolumeKey(in.From, in.Directory))
	if former == nil || former.UsedUnixMs != in.Used || !slices.Contains(usersWithin(v, in), string(in.Unit)) {
		return api.NotFound("discard %s: machine %s no longer has the copy that was sent", in.Directory, in.From.Short())
	}
	return checkArrived(v, caller, in)
}

func (h handlers) give(r *handler.Request, in calls.CarryRequest) error {
	if h.store == nil {
		return api.NotFound("this machine keeps no data of units")
	}
	return r.Stream(func(ctx context.Context, out io.Writer) (int, error) {
		return 0, h.store.GiveDirectory(ctx, in, out)
	})
}
