package placement

import (
	"fmt"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry/feature"
	"github.com/clusterd/clusterd/unit"
)

// The rules that keep a unit off a machine whose clusterd is too old for it; see ruleOf.
const (
	RuleProtection = "protection"
	RuleAppliedAs  = "applied-as"
)

// ruleOf is RuleProtection, except for the features whose rules programs know by other names.
func ruleOf(ignored feature.Set) string {
	switch {
	case ignored&(feature.Addresses|feature.Providers) != 0:
		return RuleNoAddresses
	case ignored&feature.Routes != 0:
		return RuleNoRoutes
	case ignored&feature.AppliedAs != 0:
		return RuleAppliedAs
	}
	return RuleProtection
}

// Protected is what a unit's machine must enforce because of the cluster's settings.
type Protected struct {
	Needs feature.Set
	// Renewed says that a machine which ignores some of [Unit.OfHost] has another version of the unit.
	// The version that is there may stay, so that no upgrade and no new rule stops a service.
	Renewed bool
}

func (p Protected) with(asked feature.Set) feature.Set { return p.Needs | asked.Of(feature.Host) }

// OfHost returns all features that the unit's machine must have.
func (u *Unit) OfHost() feature.Set { return u.Protected.with(u.Features) }

func (m *machine) supports(s feature.Set) bool { return m.Ignores&s == 0 }

// vital are the features without which a unit gets no requests, reaches the wrong set, or can't
// restart. Such a unit leaves a downgraded machine if another takes it. All others stay.
var vital = feature.Addresses | feature.Providers | feature.Routes | feature.RouteOptions |
	feature.AppliedAs | feature.SubPaths

func ignoring(s feature.Set) string {
	return fmt.Sprintf("is too old for %v: it needs an upgrade to clusterd %v", s, s.Since())
}

// tooOldForCopy says why m must not get a new copy of volumes with these users; empty if it may.
// A copy that is there stays, so that no upgrade takes a standby away.
func (c *Cluster) tooOldForCopy(volumes []string, users []*member, m *machine) string {
	var ignored feature.Set
	for _, u := range users {
		if !u.staysOn(m) {
			ignored |= (u.class.features & m.Ignores).Of(feature.Standby)
		}
	}
	if len(withStateDirectory(volumes...)) > len(volumes) { // its units may no longer ask for it
		ignored |= feature.StateVolumes & m.Ignores
	}
	hasCopy := func(volume string) bool { return c.volumes.standbys[m.ID][volume] }
	if ignored == 0 || slices.ContainsFunc(volumes, hasCopy) {
		return ""
	}
	return ignoring(ignored)
}

// UseProtections sets the function behind [Cluster.ProtectionsOf].
func (c *Cluster) UseProtections(of func(unit.Name, []byte) feature.Set) { c.protections = of }

// ProtectionsOf returns what a unit would need with this text.
func (c *Cluster) ProtectionsOf(name unit.Name, text []byte) feature.Set {
	if c.protections == nil {
		return 0
	}
	return c.protections(name, text)
}

// protects says that m enforces all that u needs.
func (c *Cluster) protects(k *checks, u *member, m *machine) bool {
	ignored := u.class.ofHost & m.Ignores
	return ignored == 0 || k.add(ruleOf(ignored), ignoring(ignored))
}

// keepsProtected is protects for a machine that has u.
func (c *Cluster) keepsProtected(k *checks, u *member, m *machine) bool {
	mayStay := !u.class.protected.Renewed && !m.overlooksFencing(u)
	return mayStay || c.protects(k, u, m)
}

// overlooksFencing says that m would start u without its fence, so that u could run twice.
// Older release: these values are errors for 0.3, whose agent then ignores all of [X-Cluster].
func (m *machine) overlooksFencing(u *member) bool {
	unreadable := u.class.features & (feature.RouteOptions | feature.BackupTimes)
	return u.class.options.Fencing >= unit.FencingLease && !m.supports(unreadable)
}

// ignoredOf returns what keeps a handler from coming to m, or from staying there.
func (m *machine) ignoredOf(u *member) feature.Set {
	if m == nil || u.on(m) != nil && !u.class.protected.Renewed {
		return 0
	}
	return u.class.ofHost & m.Ignores
}

// protections names the machines that ignore what the unit needs.
func (r *refusals) protections() {
	needs := r.u.class.ofHost
	if needs == 0 {
		return
	}
	old := map[feature.Set]*set{}
	for slot := range r.ready.all() {
		ignored := needs & r.c.bySlot[slot].Ignores
		if ignored == 0 {
			continue
		}
		if old[ignored] == nil {
			old[ignored] = &set{}
		}
		old[ignored].add(slot)
	}
	for _, ignored := range slices.Sorted(maps.Keys(old)) {
		r.add(ruleOf(ignored), ignoring(ignored), old[ignored])
	}
}
