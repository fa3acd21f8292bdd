package replica

import (
	"slices"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
)

func (h handlers) scrub(r *handler.Request, p *status.Snapshot, d status.Dataset, in api.ScrubRequest) (*api.VolumeScrub, error) {
	r.Audit.Add("volume", r.PathValue("volume"))
	out := &api.VolumeScrub{Copies: make([]api.CopyScrub, len(d.Members()))}
	var asking sync.WaitGroup
	for i, id := range d.Members() {
		asking.Go(func() {
			m := registry.MachineID(id)
			found, err := askMachine(r.Context(), h.Remote, p, d, m, calls.LocalScrubCall, in)
			if err != nil {
				found.Problem = err.Error()
			}
			found.MachineName = machineName(p, m)
			out.Copies[i] = found
		})
	}
	asking.Wait()
	out.UnderWay = slices.ContainsFunc(out.Copies, func(c api.CopyScrub) bool { return c.UnderWay })
	r.Audit.Skip = out.UnderWay
	return out, nil
}
