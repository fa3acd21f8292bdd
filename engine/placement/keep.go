package placement

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// keepVersion amends a verdict that would stop an updating unit whose new version has no
// machine: the unit stays where it is. A global unit may ask for fewer machines than before, but
// one that has itself refused the new version keeps the old one.
func (c *Cluster) keepVersion(u *member, v *verdict) (kept bool) {
	if !u.wanted || len(v.off) == 0 {
		return false
	}
	nowhere := len(v.on) == 0
	if u.class.options.Global && !nowhere && !slices.ContainsFunc(v.on, func(m *machine) bool { return m.State == Ready }) {
		nowhere, v.refusals = true, c.refusals(u) // a machine that doesn't answer keeps its copy, whether or not it fits
	}
	var stay, off []*machine
	for _, m := range v.off {
		p, refused := m.taken[u.name]
		switch global := u.class.options.Global; {
		case m.registered && nowhere && (global || len(stay) == 0):
			stay = append(stay, m)
		case m.registered && global && refused:
			stay = append(stay, m)
			v.refusals = append(v.refusals, Refusal{Rule: p.rule, Detail: p.ownWords(), Machines: []registry.MachineID{m.ID}})
		default:
			off = append(off, m)
		}
	}
	if len(stay) == 0 {
		return false
	}
	*v = verdict{on: slices.SortedFunc(slices.Values(slices.Concat(v.on, stay)), byID), off: off, refusals: v.refusals}
	return true
}

// RoomIsComing says whether some machine refuses a unit only for what may pass when the units
// that are leaving it have stopped, or when smaller versions in its set have settled.
func (c *Cluster) RoomIsComing(said []Refusal) bool {
	passing := map[registry.MachineID]bool{}
	for _, r := range said {
		if r.passing {
			return true
		}
		passes := r.Rule == RuleConflicts || r.Rule == RulePorts || r.Rule == RuleResources
		for _, id := range r.Machines {
			if _, seen := passing[id]; !seen || !passes {
				passing[id] = passes
			}
		}
	}
	for id, passes := range passing {
		if m := c.machines[id]; passes && slices.ContainsFunc(m.units, func(u *member) bool { return u.on(m).leaving }) {
			return true
		}
	}
	return false
}
