package convert

import (
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/ingress/routes"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// noteDroppedGuards finds the access rules that a service has from labels or from the cluster's declarations,
// and that its Route in x-cluster lacks. The unit shows no trace of them.
func (p *project) noteDroppedGuards(wishes []routes.Wish) {
	for _, s := range p.services {
		own := s.xCluster.ownRules()
		for _, w := range wishes {
			rules := own
			if w.Service != s.Name { // another service's labels guard only the requests that they name
				r, found := route.Match(own, w.Route)
				if rules = []route.Rule{r}; !found || w.Obstacle == "" {
					continue
				}
			}
			if s.xCluster.hasOwnSites() || w.IsGuarded() {
				p.out.DroppedGuards = append(p.out.DroppedGuards, unprotect.Dropped(rules, w.Route.Path, describeGuards(w)...)...)
			}
		}
	}
}

// describeGuards also describes a label that was not understood, and so may be an access rule.
func describeGuards(w routes.Wish) []string {
	known := route.Guards{Allow: w.Allow, Password: w.Password, Auth: route.Auth{URL: w.Auth.URL}}
	guards := strings.Fields(known.String())
	if len(guards) == 0 && w.Obstacle != "" && !w.Held {
		return []string{"of the label " + w.Key}
	}
	return guards
}
