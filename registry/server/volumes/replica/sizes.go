package replica

import (
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
)

func (h handlers) sizes(r *handler.Request, p *status.Snapshot, d status.Dataset, _ api.None) (*api.VolumeSizes, error) {
	answers, errs := make([]api.CopySizes, len(d.Machines())), make([]error, len(d.Machines()))
	var asking sync.WaitGroup
	for i, id := range d.Machines() {
		asking.Go(func() {
			answers[i], errs[i] = askMachine(r.Context(), h.Remote, p, d, registry.MachineID(id), calls.LocalSizesCall, api.None{})
		})
	}
	asking.Wait()
	out := &api.VolumeSizes{LimitBytes: d.DataMaxBytes, Copies: []api.CopySizes{}}
	for i, id := range d.Machines() {
		if m := registry.MachineID(id); errs[i] != nil {
			out.Missing = append(out.Missing, errs[i].Error())
		} else {
			answers[i].MachineName = machineName(p, m)
			out.Copies = append(out.Copies, answers[i])
		}
	}
	return out, nil
}
