package ingressstatus

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Machines are the machines that the ingress selects, in any state.
func Machines(p *status.Snapshot) (all []registry.MachineID) {
	settings := registry.Lookup[registry.Ingress](p.View, registry.IngressKey)
	for id := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		if r := p.Machine(id).Record; settings.Selects(id, r, registry.EffectiveMetadata(r, p.Settings(id))) {
			all = append(all, id)
		}
	}
	return all
}

// AccessRuleGaps are the host names of the ingress machines that don't follow the options of routes.
type AccessRuleGaps struct {
	CutOff []string // they may serve an earlier table
}

// FindAccessRuleGaps returns the gaps that the registry knows of.
func FindAccessRuleGaps(p *status.Snapshot) (gaps AccessRuleGaps) {
	for _, id := range Machines(p) {
		switch m := p.Machine(id); {
		case registry.Lookup[registry.Away](p.View, registry.AwayKey(id)).GetShutdown():
		case !m.Reachable():
			gaps.CutOff = append(gaps.CutOff, p.Called(id))
		}
	}
	return gaps
}

// Warnings describes the gaps; a fix follows a semicolon.
func (g AccessRuleGaps) Warnings() (all []string) {
	hosts := func(names []string) string { return phrase.FirstOf(slices.Sorted(slices.Values(names)), 5) }
	if len(g.CutOff) > 0 {
		all = append(all, "new access rules and passwords don't reach "+hosts(g.CutOff)+", where the proxy may still serve its last routes; restore the connection to the cluster, or keep visitors away from there")
	}
	return all
}
