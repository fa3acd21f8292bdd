package volumes

import (
	"context"
	"io"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/registry/volume/volumemove"
	"github.com/clusterd/clusterd/unit/run"
)

// importTarget returns the volume that an import fills, which may not exist yet. A name that
// another machine has is not created again: units would not know which copy is meant.
func importTarget(p *status.Snapshot, name, machine string) (api.Volume, error) {
	switch copies := volumestatus.VolumesOf(p).List(name); {
	case !run.IsName(name):
		return api.Volume{}, api.BadRequest("that is not the name of a volume")
	case len(copies) > 0:
		v, err := volumestatus.VolumesOf(p).FindVolume(name, machine, "")
		if api.IDOf(err) == "not-found" {
			err = api.Conflict("the volume is on %s, and an import makes no second copy; import it there, or choose another name", copies[0].Called())
		}
		return v, err
	case machine == "":
		return api.Volume{}, api.NotFound("no machine has such a volume; to create it, add --machine MACHINE")
	}
	m, err := p.Find(machine)
	return api.Volume{Name: name, Machine: m, Hostname: p.Machine(m).Record.GetHostname(), MachineIs: p.Machine(m).State}, err
}

// checkedImport makes all checks of an import.
func (h handlers) checkedImport(ctx context.Context, name string,
	in api.VolumeImport) (plan api.VolumePlan, err error) {
	p, err := h.Fresh(ctx)
	if err == nil {
		err = operation.CheckVolumeFree(p, name, "")
	}
	if err != nil {
		return plan, err
	}
	v, err := importTarget(p, name, in.Machine)
	if pooled := v.Replication; err == nil && pooled != nil && (pooled.MovingTo != "" || pooled.Waits != "") {
		err = api.Conflict("volume %s is moving, or has no primary; try again afterwards", v.Name)
	}
	var client *api.Client
	if err == nil {
		client, err = h.primaryOf(p, v)
	}
	if err == nil {
		err = primaryError(v, rpc.Send(ctx, client, rpc.At(calls.LocalCheckVolumeImportCall, v.Name), in))
	}
	if err != nil {
		return plan, err
	}
	units, err := volumemove.PlanUnits(p, []api.Volume{v}, v.Machine, in.Stop) // as for a move to where it is
	if err != nil {
		return plan, err
	}
	return api.VolumePlan{Volumes: units.Plan.Volumes, Stop: units.Plan.Stop}, nil
}

func (h handlers) planImport(r *handler.Request, in api.VolumeImport) (*api.VolumePlan, error) {
	plan, err := h.checkedImport(r.Context(), r.PathValue("volume"), in)
	return &plan, err
}

func (h handlers) sendArchive(ctx context.Context, client *api.Client, v api.Volume, in api.VolumeImport, archive io.Reader, pooled bool) error {
	if err := api.SendArchive(ctx, client, rpc.Public(rpc.At(calls.LocalImportVolumeCall, v.Name)), in,
		archive); err != nil {
		return primaryError(v, err)
	}
	// A unit that is started next would otherwise be placed without regard to a new volume.
	if !pooled && !h.Await(ctx, registry.VolumeKey(v.Machine, v.Name), true, control.WriteWait) {
		return api.NoAnswer("the data is on %s, but that machine has not reported the volume yet; before you start a unit with it, see clusterctl volume list", v.Called())
	}
	return h.forgetLosses(ctx, v.Name)
}

// forgetLosses lets the units start that have waited for a volume since its machine was removed.
func (h handlers) forgetLosses(ctx context.Context, volume string) error {
	p, err := h.whole.Fresh(ctx)
	if err != nil {
		return err
	}
	for _, loss := range volumestatus.DataOf(p).LossesOf(volume) {
		if err := h.acknowledge(ctx, loss); err != nil {
			return err
		}
	}
	return nil
}

func (h handlers) checkLocalImport(r *handler.Request, in api.VolumeImport) error {
	name, err := h.localVolume(r)
	if err != nil {
		return err
	}
	if err := h.store.CheckImport(r.Context(), name, in); err != nil {
		return api.Conflict("%v", err)
	}
	return nil
}

func (h handlers) importLocalVolume(r *handler.Request, in api.VolumeImport) error {
	name, err := h.localVolume(r)
	if err != nil {
		return err
	}
	return r.ReceiveArchive(func(ctx context.Context, archive io.Reader) error {
		r.Audit.AddNow("volume", name, "replace", in.Replace)
		return h.store.Import(ctx, name, in, archive)
	})
}
