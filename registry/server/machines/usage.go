package machines

import (
	"context"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
)

const (
	// usageTimeout is how long a machine may take to say what it uses.
	usageTimeout = 2 * time.Second
	// usageAtOnce is how many machines are asked at a time.
	usageAtOnce = 64
)

func (h handlers) localUsage(r *handler.Request, _ api.None) (*api.Usage, error) {
	if h.meter == nil {
		return nil, control.RunsNothing()
	}
	withUnits, err := wantsUnits(r)
	if err != nil {
		return nil, err
	}
	u, err := h.measure(r.Context(), withUnits)
	return &u, err
}

func wantsUnits(r *handler.Request) (bool, error) {
	text := r.URL.Query().Get("units")
	if text != "" && text != "yes" && text != "no" {
		return false, api.BadRequest("units=%s: write yes or no", text)
	}
	return text != "no", nil
}

func (h handlers) measure(ctx context.Context, withUnits bool) (api.Usage, error) {
	if withUnits {
		return h.meter.Usage(ctx)
	}
	return h.meter.MachineUsage()
}

// usage asks the machines in the query, or all, what they use. Dead machines are left out.
func (h handlers) usage(r *handler.Request, _ api.None) (*[]api.Usage, error) {
	withUnits, err := wantsUnits(r)
	if err != nil {
		return nil, err
	}
	p, err := h.Recent(r.Context())
	if err != nil {
		return nil, err
	}
	chosen := map[registry.MachineID]bool{}
	for _, text := range r.URL.Query()["machine"] {
		m, err := p.Find(text)
		if err != nil {
			return nil, err
		}
		chosen[m] = true
	}
	within := h.Scope() // a deployer's totals are the sums of its units
	all := []api.Usage{}
	for _, m := range p.AllMachines(map[registry.MachineID]int{}) {
		if m.State != api.StateDead && (len(chosen) == 0 || chosen[m.ID]) {
			all = append(all, api.Usage{Machine: m.ID, Hostname: m.Hostname})
		}
	}
	ctx, cancel := context.WithTimeout(r.Context(), usageTimeout)
	defer cancel()
	slots := make(chan struct{}, usageAtOnce)
	var asking sync.WaitGroup
	for i := range all {
		u := &all[i]
		asking.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			said, err := h.usageOf(ctx, p, u.Machine, withUnits || within != nil)
			if err != nil {
				u.Error = err.Error()
				return
			}
			said.Machine, said.Hostname = u.Machine, u.Hostname
			*u = said
		})
	}
	asking.Wait()
	for i := range all {
		if within != nil {
			all[i] = within.Usage(all[i])
		}
		if !withUnits { // for a deployer they were read anyway
			all[i].Units = nil
		}
	}
	return &all, nil
}

func (h handlers) usageOf(ctx context.Context, p *status.Snapshot, m registry.MachineID, withUnits bool) (api.Usage, error) {
	if m == h.Machine && h.meter != nil {
		return h.measure(ctx, withUnits)
	}
	client, err := h.Peer(p, m)
	if err != nil {
		return api.Usage{}, err
	}
	if !withUnits {
		return rpc.Do(ctx, client, rpc.With(calls.LocalUsageCall, "units", "no"), api.None{})
	}
	return rpc.Do(ctx, client, calls.LocalUsageCall, api.None{})
}
