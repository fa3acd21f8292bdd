package placement

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/unit"
)

// The route ports of two units clash like any others if one claim is exclusive. Otherwise a machine
// that has the port's other user is only the last choice; see package routeports.

// hasPorts says whether the units of a class need ports of any kind.
func (k *class) hasPorts() bool { return len(k.ports)+len(k.routePorts.Ports) > 0 }

// routeRival returns a port that a and b both need, at least one of them for its routes.
func routeRival(a, b *member) (unit.Port, bool) {
	if typeOf(a.name) == "socket" || typeOf(b.name) == "socket" { // it may listen for that very service
		return unit.Port{}, false
	}
	for _, pair := range [][2]*class{{a.class, b.class}, {b.class, a.class}} {
		for _, p := range pair[0].routePorts.Ports {
			if slices.ContainsFunc(pair[1].routePorts.Ports, p.Clashes) || slices.ContainsFunc(pair[1].ports, p.Clashes) {
				return p, true
			}
		}
	}
	return unit.Port{}, false
}

// routeClash is routeRival for units that must not share a machine.
func routeClash(a, b *member) (unit.Port, bool) {
	if !a.class.routePorts.IsExclusive && !b.class.routePorts.IsExclusive {
		return unit.Port{}, false
	}
	return routeRival(a, b)
}

// rivalOn returns a unit on m that needs a port of some units, other than one of these.
func rivalOn(m *machine, units ...*member) (portTaken, bool) {
	for _, u := range units {
		if !u.class.hasPorts() {
			continue
		}
		for _, other := range m.listening {
			if port, isRival := routeRival(u, other); isRival && !slices.Contains(units, other) {
				return portTaken{other, port}, true
			}
		}
	}
	return portTaken{}, false
}

// sharedPort describes a rival at a unit's place; empty: it has none.
func (c *Cluster) sharedPort(name unit.Name) string {
	u := c.units.get(name)
	if u == nil || !u.class.hasPorts() {
		return ""
	}
	for _, m := range u.placed(nil) {
		if rival, hasRival := rivalOn(m, u); hasRival {
			return fmt.Sprintf("%s also uses port %s of %s", rival.by.name, rival.port, c.name(m))
		}
	}
	return ""
}
