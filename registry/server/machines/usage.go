package machines

import (
	"context"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server/route"
)

const (
	// usageTimeout is how long a machine may take to say what it uses.
	usageTimeout = 2 * time.Second
	// usageAtOnce is how many machines are asked at a time.
	usageAtOnce = 64
)

func (h handlers) localUsage(r *route.Request, _ api.None) (*api.Usage, error) {
	if h.meter == nil {
		return nil, route.RunsNothing()
	}
	u, err := h.meter.Usage(r.Context())
	if err != nil {
		return nil, err
	}
	return &u, nil
}

// usage asks all machines that can be reached what they use.
func (h handlers) usage(r *route.Request, _ api.None) (*[]api.Usage, error) {
	p, err := h.Recent(r.Context())
	if err != nil {
		return nil, err
	}
	all := []api.Usage{}
	for _, m := range p.AllMachines(map[registry.MachineID]int{}) {
		if m.State != api.StateDead {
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
			ask := func(ctx context.Context) (api.Usage, error) { return h.meter.Usage(ctx) }
			if u.Machine != h.Machine || h.meter == nil {
				client, err := h.Peer(p, u.Machine)
				if err != nil {
					u.Error = err.Error()
					return
				}
				ask = client.LocalUsage
			}
			said, err := ask(ctx)
			if err != nil {
				u.Error = err.Error()
				return
			}
			said.Machine, said.Hostname = u.Machine, u.Hostname
			*u = said
		})
	}
	asking.Wait()
	return &all, nil
}
