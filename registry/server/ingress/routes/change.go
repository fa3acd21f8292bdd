package routes

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/evidence"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// changeOf returns the change by which a route may get worse. A release counts from its beginning, since it
// may break the route with another unit than the route's own.
func changeOf(p *status.Snapshot, name route.Route, units []*routed) ingress.Change {
	var c ingress.Change
	release := apps.Latest(registry.Lookup[registry.Set](p.View, registry.SetKey(units[0].set)))
	updated := slices.IndexFunc(units, func(u *routed) bool { return u.rollout != 0 })
	switch {
	case release.GetPhase() == registry.ReleasePhase_RELEASE_FORWARD && release.Changed > 0:
		c.ID = release.Id
	case updated >= 0: // the instances of a template begin and end together
		c.ID = fmt.Sprint(units[updated].rollout)
	default:
		return c
	}
	if !name.Host.IsTCP() && slices.ContainsFunc(units, (*routed).needsProbes) {
		proxies := max(len(ingressstatus.Machines(p)), 1)
		c.Probes = evidence.PerRoute((evidence.ProbesBefore+proxies-1)/proxies, len(units[0].claims)/2)
	}
	return c
}

// needsProbes is false if a health check replaces them, or if they would start the unit.
func (u *routed) needsProbes() bool {
	for _, b := range u.instances {
		if b.Address.IsValid() && !b.HasCheck {
			return u.target == registry.Target_LAUNCHED
		}
	}
	return false
}

// markSet marks the hosts of a set whose release has begun or ended.
func (x *index) markSet(set string) {
	for _, u := range x.units {
		if u.set == set {
			x.markHosts(u)
		}
	}
}
