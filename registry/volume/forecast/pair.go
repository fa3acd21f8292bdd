package forecast

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry/volume/group"
	"github.com/clusterd/clusterd/unit"
)

// Pair is the only two machines that can keep copies, if the registry needs Control. A primary on
// Other is fenced when its standby dies.
type Pair struct {
	Control, Other Machine
	BothVote       bool // the registry needs Other, too
	// Foresee names the machine on which a unit would start; nil or empty: that is not known.
	Foresee func(unit.Name) string
}

// Machine is a machine that can keep copies.
type Machine struct {
	Name     string
	Metadata map[string]string
	IsClosed bool // it takes no new units

	// Only [JudgeConfirm] needs these.
	MemoryBytes uint64 // 0: not known
}

// NeedsRegistry says whether the units of a volume stop without the registry, so that a standby can take over.
func NeedsRegistry(copies int, fencing unit.Fencing) bool {
	return copies > 1 && fencing != unit.FencingManual
}

// StandbyIsDown continues "the units stop when" for a primary on Other. when begins the advice.
func StandbyIsDown(control, volume, when string) string {
	return fmt.Sprintf("the standby %s is down, since that is the only control machine; add a third machine, or %srun: clusterctl volume move %s %[1]s", control, when, volume)
}

// warnOfStandby warns about a changed group whose units would stop with the machine of their standby.
func (f *forecast) warnOfStandby(name string, _, is volume) {
	g := is.group
	if f.Pair == nil || g == nil || !NeedsRegistry(is.copies, g.Fencing) {
		return
	}
	if !slices.ContainsFunc(g.Members, func(m group.Member) bool { return f.Changed[m.Name] }) {
		return
	}
	control, other := f.Pair.Control.Name, f.Pair.Other.Name
	isOnOther, isNew, when := false, true, ""
	for _, v := range g.Volumes {
		if stored, exists := f.Stored[v]; exists {
			isOnOther, isNew = stored.Primary == other, false
		}
	}
	if isNew {
		isOnOther, when = f.Pair.startsOnOther(g), "afterwards, "
	}
	var rest string
	switch {
	case f.Pair.BothVote:
		if isOnOther {
			other = control
		}
		rest = "either machine is down, since the cluster store needs both; add a third machine, or run: clusterctl machine demote --keep-copy " + other
	case isOnOther:
		rest = StandbyIsDown(control, g.Volumes[0], when)
	default:
		return
	}
	f.add(warning("standby-stops", "the units of @@ stop when ", "", rest), name)
}

// startsOnOther says whether a group without data is kept off the control machine.
func (p *Pair) startsOnOther(g *group.Group) bool {
	if p.Foresee != nil {
		for _, m := range g.Users(g.Volumes...) {
			if on := p.Foresee(m.Name); on != "" {
				return on == p.Other.Name
			}
		}
	}
	// The group has to wait, or the engine is silent: its options tell what is likely.
	advantage := 0 // of the other machine
	for _, m := range g.Members {
		if unmet(m.Options.Requirements, p.Control) > unmet(m.Options.Requirements, p.Other) {
			return true
		}
		advantage += unmet(m.Options.Prefer, p.Control) - unmet(m.Options.Prefer, p.Other)
	}
	return !p.Other.IsClosed && (p.Control.IsClosed || advantage > 0)
}

func unmet(all []unit.Requirement, m Machine) int {
	return len(slices.DeleteFunc(slices.Clone(all), func(r unit.Requirement) bool { return r.Matches(m.Metadata) }))
}
