package exposure

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	"github.com/clusterd/clusterd/unit/ingress/route"
)

// bypass is one way around a guard. It doesn't name the unit, so that a further instance or a
// renamed unit is no news.
type bypass struct {
	guarded route.Route
	way     string
}

// openRoutesMax is how many open routes are named for one guarded route.
const openRoutesMax = 10

// bypasses returns the ways around guards, each as "cause; fix".
func (t table) bypasses(units []Unit) map[bypass]string {
	all := map[bypass]string{}
	for _, u := range units {
		var guarded, open []route.Rule
		for _, r := range u.Rules {
			if isPublic(t.rules[r.Route]) {
				open = append(open, r)
			} else if r.Redirect == "" && isGuarded(r) {
				guarded = append(guarded, r)
			}
		}
		for _, g := range guarded {
			add := func(way, text string) {
				b := bypass{g.Route, way}
				all[b] = cmp.Or(all[b], text)
			}
			u.findDirectWays(u.portOf(g), add)
			named := 0
			for _, o := range open {
				if named < openRoutesMax && u.portOf(o) == u.portOf(g) && t.leadsAround(o.Route, g.Route) {
					named++
					fix := route.Route{Host: o.Host, Path: max(o.Path, g.Path)}
					if o.Host.IsTCP() {
						fix = o.Route
					}
					add("route "+o.Route.String(), fmt.Sprintf("the open route %s leads to the same port and paths of %s; guard %s, too", o.Route, u.Name, fix))
				}
			}
		}
	}
	return all
}

// portOf is zero for a port that only the unit's image or socket names.
func (u Unit) portOf(r route.Rule) uint16 { return cmp.Or(r.Port, u.DefaultPort) }

// leadsAround says whether some path is served by both routes.
func (t table) leadsAround(open, guarded route.Route) bool {
	if open.Host.IsTCP() { // its callers choose any path
		return true
	}
	longer := max(open.Path, guarded.Path) // if one begins with the other
	if open.Host == guarded.Host || !strings.HasPrefix(longer, min(open.Path, guarded.Path)) {
		return false
	}
	serves := func(r route.Route) bool {
		rule, _ := t.match(route.Route{Host: r.Host, Path: longer})
		return rule.Route == r
	}
	return serves(open) && serves(guarded)
}

// findDirectWays finds the ways to a port of the program that don't pass the ingress.
func (u Unit) findDirectWays(port uint16, add func(way, text string)) {
	what := "its port"
	if port != 0 {
		what = fmt.Sprintf("port %d", port)
	}
	if u.OnMachine {
		add("machine", fmt.Sprintf("%s listens on %s in its machine's network; put it on an overlay network, or let a firewall admit only the ingress machines", u.Name, what))
		return
	}
	const fix = "an overlay network needs no published port"
	if u.PublishesAll {
		add("all", fmt.Sprintf("%s publishes all exposed ports; %s", u.Name, fix))
	} else if u.PublishesMore {
		add("variable", fmt.Sprintf("%s may publish %s through a variable; %s", u.Name, what, fix))
	}
	for _, p := range u.Published {
		address, _ := netip.ParseAddr(p.Address) // none is all of the machine's
		if port < p.Inside || port > p.InsideLast || address.Unmap().IsLoopback() {
			continue
		}
		outside := "a free port"
		if p.Fixed() {
			outside = fmt.Sprintf("port %d", p.First+(port-p.Inside))
		}
		add("published "+p.Address, fmt.Sprintf("%s publishes %s as %s of %s; %s", u.Name, what, outside, cmp.Or(p.Address, "its machine"), fix))
	}
}
