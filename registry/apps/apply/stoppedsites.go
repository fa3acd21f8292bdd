package apply

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
	"github.com/clusterd/clusterd/unit"
)

// stoppedSites returns the routes whose last units the steps stop, for a plan.
func (c *checker) stoppedSites() (effects []api.RouteEffect) {
	p := c.snapshot
	if _, isEnabled := p.View.Get(registry.IngressKey); !isEnabled || !c.isDry() {
		return nil
	}
	changed := map[unit.Name]*registry.Unit{}
	stopsAny := false
	for _, s := range c.steps {
		if s.record != nil {
			changed[s.name] = s.record
			old := registry.Lookup[registry.Unit](p.View, registry.UnitKey(s.name))
			stopsAny = stopsAny || isLaunched(old) && !isLaunched(s.record)
		}
	}
	if !stopsAny {
		return nil
	}
	after := c.servedRoutes(p, changed, c.caller)
	for _, name := range slices.Sorted(maps.Keys(c.servedRoutes(p, nil, c.caller))) {
		if !after[name] {
			effects = append(effects, ingress.GoesDown(name))
		}
	}
	return effects
}

func isLaunched(u *registry.Unit) bool { return u.GetTarget() == registry.Target_LAUNCHED }

// servedRoutes returns the routes that have a launched unit or socket, once some units have changed records.
func (c *changeSet) servedRoutes(
	p *status.Snapshot, changed map[unit.Name]*registry.Unit, caller control.Caller,
) map[string]bool {
	records := map[unit.Name]*registry.Unit{}
	for name, rec := range registry.Under[unit.Name](p.View, registry.UnitsPrefix) {
		u, _ := registry.Decode[registry.Unit](rec) // one that can't be read has no routes
		if !caller.IsDeployer() || caller.Sees(ownership.SetOf(p.View, name, u.GetSet())) {
			records[name] = u
		}
	}
	maps.Copy(records, changed)
	serving := routedUnits{want: c, p: p, done: map[claimedFile]bool{}}
	for name, u := range records {
		if isLaunched(u) || isLaunched(records[ingressstatus.BackendsOf(p).WakerOf(name, fileInForce(u))]) {
			serving.add(name, u)
		}
	}
	served := map[string]bool{}
	for _, u := range serving.units {
		for _, r := range u.Rules {
			if r.Forwards() {
				served[r.Route.String()] = true
			}
		}
	}
	return served
}

func (c *checker) findStoppedSites() { c.sitesDown = c.stoppedSites() }
