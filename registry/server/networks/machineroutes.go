package networks

import (
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/hostroutes"
)

// machineRoutes are the destinations of the machines' routes.
type machineRoutes map[registry.MachineID][]netip.Prefix

// update records a changed machine, and reports whether its routes have changed.
func (x machineRoutes) update(m registry.MachineID, e registry.Event) bool {
	before := x[m]
	delete(x, m)
	if r, err := registry.Decode[registry.Machine](e.Record); err == nil && !e.Deleted {
		x[m] = hostroutes.Of(r)
	}
	return !slices.Equal(x[m], before)
}

// anyWiderThan says whether an unreachable route to p would hide a part of a machine's route.
func (x machineRoutes) anyWiderThan(p netip.Prefix) bool {
	for _, routes := range x {
		if slices.ContainsFunc(routes, func(to netip.Prefix) bool { return to.Bits() < p.Bits() && to.Overlaps(p) }) {
			return true
		}
	}
	return false
}
