package placement

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// groupRefusals are what keeps the units of a group from coming together. They are
// found once for the whole group, which may have many units of few classes.
type groupRefusals struct {
	c    *Cluster
	home *machine // holds the group: only what keeps the others off it counts
	all  []classRefusals
	made bool
}

// classRefusals is what machines have against units of a class.
type classRefusals struct {
	of       *member // one of them; nil: the whole group
	refusals []Refusal
}

// of returns why u waits: what machines have against u itself, then what they
// have against those that must be with it.
func (g *groupRefusals) of(u *member) []Refusal {
	if g.c.quiet {
		return []Refusal{{}}
	}
	if !g.made {
		g.made = true
		g.gather()
	}
	var said []Refusal
	add := func(r Refusal) {
		if !slices.ContainsFunc(said, func(s Refusal) bool { return s.Rule == r.Rule && s.Detail == r.Detail }) {
			said = append(said, r)
		}
	}
	own := func(of *member) bool { return of == nil || of.class == u.class }
	for _, of := range g.all {
		if own(of.of) {
			for _, r := range of.refusals {
				add(r)
			}
		}
	}
	for _, of := range g.all {
		if own(of.of) {
			continue
		}
		for _, r := range of.refusals {
			if !slices.Contains([]string{RuleState, RuleDrain, RuleCordon, RuleOutdated, RuleData}, r.Rule) {
				r.Detail += forOther(of.of, u)
			}
			add(r)
		}
	}
	return said
}

func (g *groupRefusals) gather() {
	c := g.c
	if g.home != nil {
		g.atHome()
		return
	}
	covered := map[registry.MachineID]bool{}
	for i, u := range c.group {
		if slices.ContainsFunc(c.group[:i], func(other *member) bool { return other.class == u.class }) {
			continue
		}
		refusals := c.refusals(u)
		for _, r := range refusals {
			for _, id := range r.Machines {
				covered[id] = true
			}
		}
		g.all = append(g.all, classRefusals{u, refusals})
	}
	at := map[problem]int{}
	var together []Refusal // what keeps the whole group off machines that would take each unit alone
	for slot := range c.ready.all() {
		m := c.bySlot[slot]
		if covered[m.ID] {
			continue
		}
		if p := c.takesAll(m); p != nil {
			i, ok := at[*p]
			if !ok {
				i = len(together)
				at[*p] = i
				together = append(together, Refusal{Rule: p.rule, Detail: p.detail})
			}
			together[i].Machines = append(together[i].Machines, m.ID)
		}
	}
	g.all = append(g.all, classRefusals{nil, together})
}

// atHome says what keeps the others off the machine that holds the group.
func (g *groupRefusals) atHome() {
	c := g.c
	var said []Refusal
	if p := c.takesAll(g.home); p != nil {
		said = append(said, Refusal{Rule: p.rule, Detail: p.detail, Machines: []registry.MachineID{g.home.ID}})
	}
	others := c.registered.clone()
	others.remove(g.home.slot)
	if others.n > 0 {
		said = append(said, Refusal{Rule: RuleTogether, Detail: c.togetherOn(g.home), Machines: c.ids(&others)})
	}
	g.all = append(g.all, classRefusals{nil, said})
}

// togetherOn says that others of the group are on a machine.
func (c *Cluster) togetherOn(m *machine) string {
	for _, u := range c.group {
		if s := u.on(m); s != nil && !s.leaving {
			return string(u.name) + ", which has to be on the same machine, is on " + c.name(m)
		}
	}
	return "other units that have to be on the same machine run on " + c.name(m)
}

// forOther names the unit that a problem is about, if it isn't u's own.
func forOther(who, u *member) string {
	if who == nil || who == u {
		return ""
	}
	return ", for " + string(who.name)
}
