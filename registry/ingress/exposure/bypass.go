package exposure

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// bypass is one way around an access rule. It doesn't name the unit, so that a further instance or a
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
					add("route "+o.Route.String(), fmt.Sprintf("the open route %s leads to the same port and paths of %s; protect %s, too", o.Route, u.Name, fix))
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

// guardedPorts returns the ports of the program to which routes with an access rule lead.
func (u Unit) guardedPorts() (ports []uint16) {
	for _, r := range u.Rules {
		if r.Forwards() && isGuarded(r) {
			ports = append(ports, u.portOf(r))
		}
	}
	return ports
}

// findDirectWays finds the ways to a port of the program that don't pass the ingress. The machine closes
// those that name no address.
func (u Unit) findDirectWays(port uint16, add func(way, text string)) {
	const fix = "a route needs no published port"
	if u.PublishesMore && !u.PublishesAll {
		add(variableWay, fmt.Sprintf("%s may publish its port at an address that a variable names; %s", u.Name, fix))
	}
	for _, p := range u.Published {
		isOther := port < p.Inside || port > p.InsideLast
		if isOther || p.Address == "" || reachOf(p.Address) == Local {
			continue
		}
		outside := "a free port"
		if p.Fixed() {
			outside = fmt.Sprintf("port %d", p.First+(port-p.Inside))
		}
		add("published "+p.Address, fmt.Sprintf("%s publishes port %d as %s of %s; %s", u.Name, port, outside, p.Address, fix))
	}
}

// variableWay is the way of a bypass that may not exist.
const variableWay = "variable"

// NewBypasses returns the certain ways around guards that a change adds, sorted. Both lists must have all
// units of the hosts that the change concerns.
func NewBypasses(before, after []Unit) (added []api.RouteEffect) {
	known := tableOf(before).bypasses(before)
	for b, text := range tableOf(after).bypasses(after) {
		if known[b] == "" && b.way != variableWay {
			added = append(added, api.RouteEffect{Kind: Bypass, Route: b.guarded.String(), Text: text})
		}
	}
	sortEffects(added)
	return added
}
