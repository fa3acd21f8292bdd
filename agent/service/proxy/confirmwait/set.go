package confirmwait

import (
	"maps"
	"sync"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// Set has the tickets of one proxy, and the calls for them. It is safe for concurrent use.
type Set struct {
	ask Ask

	mu       sync.Mutex // also guards all tickets, queues and checks
	epoch    uint64
	routes   map[string]confirmingRoute // by name
	datasets map[string]ingress.Dataset
	tickets  map[*Ticket]bool
	queues   map[queueKey]*queue
	checks   map[ingress.Dataset]*check
}

// NewSet returns one without routes.
func NewSet(ask Ask) *Set {
	return &Set{
		ask:     ask,
		tickets: map[*Ticket]bool{},
		queues:  map[queueKey]*queue{},
		checks:  map[ingress.Dataset]*check{},
	}
}

// Update follows a new table.
func (s *Set) Update(table *ingress.Table) {
	s.mu.Lock()
	defer s.mu.Unlock()
	routes := map[string]confirmingRoute{}
	datasets := map[string]ingress.Dataset{}
	mayRelax := map[string]bool{}
	for h := range table.AllHosts {
		for _, r := range h.Routes {
			if !r.Confirm && len(s.routes) == 0 {
				continue
			}
			name := route.Route{Host: h.Name, Path: r.Path}.String()
			if r.Confirm {
				routes[name] = newConfirmingRoute(r, s.routes[name])
			}
			if _, had := s.routes[name]; had {
				// A restore, or a control machine that can't read the unit, is nobody's decision.
				mayRelax[name] = table.Epoch == s.epoch && r.Refused == ""
			}
			for _, d := range r.Datasets {
				datasets[d.Name] = d
			}
		}
	}
	s.epoch, s.routes, s.datasets = table.Epoch, routes, datasets
	maps.DeleteFunc(s.checks, func(d ingress.Dataset, _ *check) bool { return datasets[d.Name] != d })
	for t := range s.tickets {
		t.follow(mayRelax[t.route])
	}
	for _, q := range s.queues {
		q.follow()
	}
}
