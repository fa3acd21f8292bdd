package placement

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// A required unit that the cluster hasn't got may be a machine's own. Only the
// machine can tell: one that was seen to lack it is skipped.

// askedMax is how many machines are tried for a required unit. After that the
// cluster assumes that no machine has it, unless a unit that requires it runs
// somewhere.
const askedMax = 30

// SetAbsent says whether a machine was seen to lack a unit that others require.
func (c *Cluster) SetAbsent(id registry.MachineID, name unit.Name, absent bool) {
	if m := c.machines[id]; m != nil && m.registered {
		c.setAbsent(m, name, absent)
	}
}

func (c *Cluster) setAbsent(m *machine, name unit.Name, absent bool) {
	switch {
	case absent && c.absent[name] == nil:
		c.absent[name] = map[*machine]bool{m: true}
	case absent:
		c.absent[name][m] = true
	default:
		if delete(c.absent[name], m); len(c.absent[name]) == 0 {
			delete(c.absent, name)
		}
	}
}

// Has says whether the cluster has a unit, so that it can come along with those
// that require it.
func (c *Cluster) Has(name unit.Name) bool {
	u := c.units.get(name)
	return u != nil && u.known && u.wanted || c.IsOverlay(name)
}

// lackingUnit returns the machines that lack a required unit, and whether that
// holds for all.
func (c *Cluster) lackingUnit(name unit.Name) (machines map[*machine]bool, all bool) {
	if len(c.absent) == 0 || c.Has(name) {
		return nil, false
	}
	machines = c.absent[name]
	return machines, len(machines) >= askedMax && !c.someRun(name)
}

// someRun says whether a unit that requires this one is running, so that some machine has it.
func (c *Cluster) someRun(name unit.Name) bool {
	t := c.ties[name]
	if t == nil || t.many {
		return t != nil // among so many, some will run
	}
	for u := range t.by {
		if u.active {
			return true
		}
	}
	return false
}

// hasRequired says whether a machine has what u requires and u's group doesn't bring
// along: units of its own, as far as is known, and those that are on each machine.
func (c *Cluster) hasRequired(k *checks, u *member, m *machine) bool {
	for _, t := range u.class.requires {
		name := u.name.Companion(t.to)
		if lacking, all := c.lackingUnit(name); (all || lacking[m]) && !k.add(RuleMissing, lacks(name)) {
			return false
		}
	}
	return c.meetsRequired(k, u, m)
}

// keepsRequired is hasRequired for a machine that u is on. There u's own start shows what
// the machine lacks: what other units found, here or elsewhere, doesn't count against a
// unit that runs or has run. For a global unit it isn't known on which machines it runs.
func (c *Cluster) keepsRequired(k *checks, u *member, m *machine) bool {
	ran := (u.active || u.reached) && !u.class.options.Global
	for _, t := range u.class.requires {
		name := u.name.Companion(t.to)
		if lacking, _ := c.lackingUnit(name); lacking[m] && !ran && !k.add(RuleMissing, lacks(name)) {
			return false
		}
	}
	return c.meetsRequired(k, u, m)
}

// meetsRequired checks the requirements in which either u or the required unit is global.
func (c *Cluster) meetsRequired(k *checks, u *member, m *machine) bool {
	for _, t := range u.class.requires {
		name := u.name.Companion(t.to)
		if other := c.units.get(name); other != nil && !k.alone && !c.meetsThere(u, other, m) && !k.add(RuleTogether, absentThere(u, other)) {
			return false
		}
	}
	return true
}

// meetsThere says whether u finds on m a unit that it requires. A required unit
// that is global may still be on its way there; a unit that is global itself runs
// only where the other one is.
func (c *Cluster) meetsThere(u, other *member, m *machine) bool {
	if !other.known || !other.wanted || !u.class.options.Global && !other.class.options.Global {
		return true
	}
	if s := other.on(m); s != nil && !s.leaving {
		return true
	}
	if !other.class.options.Global || conflict(u, other) { // u itself would keep the other one away
		return false
	}
	return len(c.refuseBy(&checks{first: true, alone: true}, other, m)) == 0
}

func absentThere(u, other *member) string {
	text := "hasn't got " + string(other.name) + ", which it requires"
	if u.class.options.Global && !other.class.options.Global {
		text += "; with Global=yes in its [X-Cluster] that unit is on each machine, too"
	}
	return text
}

// hasSpecialRequirement says whether u requires a unit in a way that the search's sets don't know.
func (c *Cluster) hasSpecialRequirement(u *member) bool {
	return slices.ContainsFunc(u.class.requires, func(t *tie) bool {
		other := c.units.get(u.name.Companion(t.to))
		return other != nil && other.class.options.Global
	})
}

func lacks(name unit.Name) string { return "has no " + string(name) + ", which it requires" }

// missing lists the required units that machines lack.
func (r *refusals) missing() []Refusal {
	var said []Refusal
	for _, t := range r.u.class.requires {
		name := r.u.name.Companion(t.to)
		lacking, all := r.c.lackingUnit(name)
		var on set
		for m := range lacking {
			on.add(m.slot)
		}
		if all {
			on = r.ready.clone()
		}
		if on.within(r.ready); on.n > 0 {
			said = append(said, Refusal{Rule: RuleMissing, Detail: lacks(name), Machines: r.c.ids(&on), Missing: name})
		}
	}
	if !r.c.hasSpecialRequirement(r.u) && !r.u.class.options.Global {
		return said
	}
	for _, t := range r.u.class.requires {
		other := r.c.units.get(r.u.name.Companion(t.to))
		var on set
		for slot := range r.ready.all() {
			if other != nil && !r.c.meetsThere(r.u, other, r.c.bySlot[slot]) {
				on.add(slot)
			}
		}
		if on.n > 0 {
			said = append(said, Refusal{Rule: RuleTogether, Detail: absentThere(r.u, other), Machines: r.c.ids(&on)})
		}
	}
	return said
}
