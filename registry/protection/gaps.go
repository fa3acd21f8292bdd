package protection

import (
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/feature"
	"github.com/clusterd/clusterd/registry/status/phrase"
	"github.com/clusterd/clusterd/unit"
)

// FactKeptRules lists the patterns, with spaces between them, for which a machine keeps rules that
// a restore has taken from the cluster.
const FactKeptRules = "kept-trust-rules"

// Gaps finds where a cluster's protections don't hold. Make it with NewGaps.
type Gaps struct {
	view  feature.View
	rules Rules
	used  feature.Set
	// placed are in use, and hold only because the leader avoids some machine.
	placed feature.Set
}

// NewGaps reads what a cluster relies on.
func NewGaps(view feature.View) *Gaps {
	g := &Gaps{view: view, rules: ReadRules(view), used: InUse(view)}
	if g.used&OfUnits == 0 {
		return g
	}
	for rec := range view.Range(registry.Prefix(registry.MachinesPrefix)) {
		if m, err := registry.Decode[registry.Machine](rec); err == nil {
			g.placed |= feature.OfMachine(m).Lacks(g.used & OfUnits)
		}
	}
	return g
}

// OfControl returns the protections that fail while a machine of this number leads, or accepts changes.
func (g *Gaps) OfControl(n feature.Number) feature.Set {
	if n.Has(OfLeaders) {
		return 0
	}
	return n.Lacks(g.used) | g.placed
}

// AskedBy returns the features that a unit's file asks for.
type AskedBy func(unit.Name, unit.Hash) feature.Set

// OfMachine describes the gaps of a machine with this record.
func (g *Gaps) OfMachine(id registry.MachineID, m *registry.Machine, askedBy AskedBy) (all []api.ProtectionGap) {
	if m == nil {
		return nil
	}
	n := feature.OfMachine(m)
	if units, lacking := g.unprotected(id, n, askedBy); lacking != 0 {
		all = append(all, api.ProtectionGap{Kind: "units", Fix: "upgrade its clusterd, or move these units to other machines",
			What: fmt.Sprintf("has %s, but its clusterd is too old to enforce %s", phrase.SomeOf(units), lacking)})
	}
	_, control := g.view.Get(registry.MemberKey(id))
	if control && g.OfControl(n) != 0 {
		all = append(all, api.ProtectionGap{Kind: "control", Fix: "upgrade its clusterd, or demote it",
			What: fmt.Sprintf("is a control machine, but its clusterd is too old to enforce %s in this cluster", g.OfControl(n))})
	}
	mayAllowReads := control && !n.Has(feature.ReadDenied)
	if mayAllowReads && feature.Lookup[registry.Cluster](g.view, registry.ClusterKey).GetMachinesReadDenied() {
		all = append(all, api.ProtectionGap{Kind: "read", Fix: "upgrade its clusterd, or demote it",
			What: "is a control machine, but its clusterd is too old to take MachinesRead=no from the cluster"})
	}
	if patterns := m.Facts[FactKeptRules]; patterns != "" {
		all = append(all, api.ProtectionGap{Kind: "restore", Fix: "set the rules for all these patterns again; any change of a rule replaces the machine's",
			What: "keeps rules for signatures that the cluster has lost in a restore: " + patterns})
	}
	return all
}

// unprotected returns the units of a machine that need what it ignores.
func (g *Gaps) unprotected(id registry.MachineID, n feature.Number, askedBy AskedBy) ([]unit.Name, feature.Set) {
	ignored := n.Lacks(feature.All.OfTexts() | g.placed).Of(feature.Host)
	if ignored == 0 {
		return nil, 0
	}
	var units []unit.Name
	var lacking feature.Set
	prefix := registry.AssignmentKey(id, "")
	for rec := range g.view.Range(registry.Prefix(prefix)) {
		a, err := registry.Decode[registry.Assignment](rec)
		if err != nil || a.Target == registry.Target_GONE {
			continue
		}
		name := unit.Name(strings.TrimPrefix(rec.Key, prefix))
		needs := askedBy(name, unit.Hash(a.File))
		if ignored&g.placed != 0 {
			text, _ := g.view.Get(registry.FileKey(unit.Hash(a.File)))
			needs |= g.rules.OfText(name, text.Value) | OfSet(g.view, name)
		}
		if lacks := ignored & needs; lacks != 0 {
			units, lacking = append(units, name), lacking|lacks
		}
	}
	return units, lacking
}
