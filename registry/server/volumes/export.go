package volumes

import (
	"context"
	"fmt"
	"io"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/edits"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/registry/volume/volumemove"
)

// Archiver turns this machine's volumes into tar archives, and back.
type Archiver interface {
	Export(ctx context.Context, name string, w io.Writer) error
	ExportSnapshot(ctx context.Context, name, dataset, snapshot string, w io.Writer) error
	Compare(name string, q edits.Query) (edits.Answer, error)
	// CheckImport is nil if Import can begin once the volume's units have stopped.
	CheckImport(ctx context.Context, name string, in api.VolumeImport) error
	// Import changes the volume only if the whole archive could be unpacked.
	Import(ctx context.Context, name string, in api.VolumeImport, archive io.Reader) error
}

func (h handlers) exportVolume(r *handler.Request, _ api.None) error {
	p, err := h.Fresh(r.Context())
	if err != nil {
		return err
	}
	v, err := volumestatus.VolumesOf(p).FindVolume(r.PathValue("volume"), r.URL.Query().Get("machine"), "")
	if err != nil {
		return err
	}
	client, err := h.primaryOf(p, v)
	if err != nil {
		return err
	}
	r.Audit.AddNow("volume", v.Name, "machine", v.Machine)
	return r.Stream(func(ctx context.Context, out io.Writer) (int, error) {
		_, err := rpc.Copy(ctx, client, rpc.At(calls.LocalExportVolumeCall, v.Name), api.None{}, out)
		return 0, primaryError(v, err)
	})
}

func (h handlers) planExport(r *handler.Request, _ api.None) (*api.VolumePlan, error) {
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	v, err := volumestatus.VolumesOf(p).FindVolume(r.PathValue("volume"), r.URL.Query().Get("machine"), "")
	if err == nil {
		_, err = h.primaryOf(p, v)
	}
	if err == nil {
		err = operation.CheckVolumeFree(p, v.Name, "")
	}
	if err != nil {
		return nil, err
	}
	units, err := volumemove.PlanUnits(p, []api.Volume{v}, v.Machine, true)
	if err != nil {
		return nil, err
	}
	return &units.Plan, nil
}

func (h handlers) exportLocalVolume(r *handler.Request, _ api.None) error {
	name, err := h.localVolume(r)
	if err != nil {
		return err
	}
	r.Audit.AddNow("volume", name)
	return r.Stream(func(ctx context.Context, out io.Writer) (int, error) { return 0, h.store.Export(ctx, name, out) })
}

func (h handlers) exportLocalSnapshot(r *handler.Request, in calls.SnapshotName) error {
	name, err := h.localVolume(r)
	if err != nil {
		return err
	}
	return r.Stream(func(ctx context.Context, out io.Writer) (int, error) {
		return 0, h.store.ExportSnapshot(ctx, name, r.PathValue("dataset"), in.Name, out)
	})
}

// primaryOf returns the clusterd of a volume's machine.
func (h handlers) primaryOf(p *status.Snapshot, v api.Volume) (*api.Client, error) {
	if _, partial := v.PartialOf(); partial {
		return nil, api.BadRequest("it is only the partial copy of an interrupted move; see clusterctl volume list")
	}
	if info := p.Machine(v.Machine); !info.Reachable() {
		return nil, api.Conflict("machine %s is %s; try again once it is back", v.Called(), info.State)
	}
	return h.Peer(p, v.Machine)
}

// primaryError adds a volume's machine to its error. Nil stays nil.
func primaryError(v api.Volume, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("machine %s: %w", v.Called(), err)
}
