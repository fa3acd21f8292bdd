package server

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

const (
	// usageTimeout is how long a machine may take to say what it uses.
	usageTimeout = 2 * time.Second
	// usageAtOnce is how many machines are asked at a time.
	usageAtOnce = 64
)

func (s *Server) localUsage(w http.ResponseWriter, r *http.Request) error {
	if s.Executor == nil {
		return runsNothing()
	}
	u, err := s.Executor.Usage(r.Context())
	if err != nil {
		return err
	}
	return answer(w, u)
}

// usage asks all machines that can be reached what they use.
func (s *Server) usage(c *Control, w http.ResponseWriter, r *http.Request) error {
	view, _, err := c.recentView(r.Context())
	if err != nil {
		return err
	}
	p := c.picture(view, s.Now())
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
			ask := func(ctx context.Context) (api.Usage, error) { return s.Executor.Usage(ctx) }
			if u.Machine != s.Machine || s.Executor == nil {
				client, err := s.peer(p, u.Machine)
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
	return answer(w, all)
}
