package exposure

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// Handover is a port that passes between a guarded route and a public one. Whoever combines the routes
// of one version with the program of the other sends public requests to the guarded part.
type Handover struct {
	Unit            unit.Name
	Port            uint16
	Guarded, Public route.Route
}

func (h Handover) String() string {
	return fmt.Sprintf("port %d of %s passes between the protected route %s and the public route %s", h.Port, h.Unit, h.Guarded, h.Public)
}

// Handovers returns the first handover of each unit. Both directions count, since an update may be
// rolled back.
func Handovers(before, after []Unit) (all []Handover) {
	old := map[unit.Name]Unit{}
	for _, u := range before {
		old[u.Name] = u
	}
	for _, u := range after {
		h, found := handover(old[u.Name], u)
		if !found {
			h, found = handover(u, old[u.Name])
		}
		if found {
			all = append(all, h)
		}
	}
	return all
}

// handover finds a port that has only guarded routes in one version, and that such a route leaves to
// a public one in the other.
func handover(from, to Unit) (Handover, bool) {
	was, is := from.publicPorts(), to.publicPorts()
	for _, g := range from.Rules {
		port := from.portOf(g)
		public, opens := is[port]
		if _, wasOpen := was[port]; wasOpen || !opens || !g.Forwards() {
			continue
		}
		hasMoved := func(r route.Rule) bool { return r.Route == g.Route && isGuarded(r) && to.portOf(r) != port }
		if slices.ContainsFunc(to.Rules, hasMoved) {
			return Handover{to.Name, port, g.Route, public}, true
		}
	}
	return Handover{}, false
}

func (u Unit) publicPorts() map[uint16]route.Route {
	ports := map[uint16]route.Route{}
	for _, r := range u.Rules {
		if isPublic(r) {
			ports[u.portOf(r)] = r.Route
		}
	}
	return ports
}
