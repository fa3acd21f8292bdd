package replica

import (
	"cmp"
	"context"
	"io"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/server/handler"
)

func (h handlers) exportSnapshot(r *handler.Request, _ api.None) error {
	p, err := h.Fresh(r.Context())
	if err != nil {
		return err
	}
	volume := r.PathValue("volume")
	d, err := Find(p, volume)
	if err != nil {
		return err
	}
	s, err := h.findSnapshot(r.Context(), p, d, r.PathValue("snapshot"), volume)
	if err != nil {
		return err
	}
	m := cmp.Or(registry.MachineID(r.URL.Query().Get("machine")), s.Machine)
	if info := p.Machine(m); !info.Reachable() {
		return api.Conflict("machine %s is %s; try again once it is back", p.Called(m), info.State)
	}
	client, err := h.Peer(p, m)
	if err != nil {
		return err
	}
	r.Audit.AddNow("volume", volume, "snapshot", s.Name, "machine", m)
	return r.Stream(func(ctx context.Context, out io.Writer) (int, error) {
		_, err := rpc.Copy(ctx, client, rpc.At(calls.LocalExportSnapshotCall, d.Name, volume),
			calls.SnapshotName{Name: s.Name}, out)
		return 0, control.MachineError(p, m, err)
	})
}
