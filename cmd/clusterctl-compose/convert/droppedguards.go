package convert

import (
	"github.com/clusterd/clusterd/cmd/clusterctl-compose/ingress/routes"
	"github.com/clusterd/clusterd/registry/unprotect"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// noteDroppedGuards finds the guards that a service has from its labels or from the cluster's
// declarations, and that its Route in x-cluster lacks. The unit shows no trace of them.
func (p *project) noteDroppedGuards(wishes []routes.Wish) {
	for _, s := range p.services {
		for _, w := range wishes {
			if w.Service != s.Name || !w.IsGuarded() {
				continue
			}
			guards := route.Guards{Allow: w.Allow, Password: w.Password, Auth: route.Auth{URL: w.Auth.URL}}
			p.out.DroppedGuards = append(p.out.DroppedGuards, unprotect.Dropped(s.ownRules(), w.Route.Path, guards.String())...)
		}
	}
}
