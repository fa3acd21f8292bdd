package placement

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// SimulateLoss is SimulateUnless for machines whose death no operator confirms. It leaves out global
// units and those that wait, which a loss can't help, so it costs the same in a cluster of any size.
func (c *Cluster) SimulateLoss(lost []registry.MachineID, tooMuch func(units int) bool) (o Outcome, done bool) {
	return c.SimulateUnless(Scenario{Lose: lost, unattended: true}, tooMuch)
}

// lose makes a machine lost, for long enough that its own fence has acted.
func (s Scenario) lose(m *Machine) {
	m.State, m.Why = Lost, "is lost"
	switch {
	case !s.unattended:
		m.Sure = unit.FencingManual // as once an operator has confirmed it
	case m.Fences:
		m.Sure = max(m.Sure, unit.FencingLease)
	}
}

// Fenced returns the wanted units with Fencing=lease and the others of their groups, sorted.
func (c *Cluster) Fenced() (names []unit.Name) {
	if !c.anyClass(func(o *unit.Options) bool { return o.Fencing == unit.FencingLease }) {
		return nil
	}
	for u := range c.units.all() {
		if u.wanted && u.class.options.Fencing == unit.FencingLease {
			names = append(append(names, u.name), c.Group(u.name)...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// HasRoutes says whether any unit has Route=.
func (c *Cluster) HasRoutes() bool {
	return c.anyClass(func(o *unit.Options) bool { return o.Routing().Serves() })
}

func (c *Cluster) anyClass(has func(*unit.Options) bool) bool {
	for _, k := range c.classes {
		if has(&k.options) {
			return true
		}
	}
	return false
}

// OnlyOn returns a volume or directory that a unit needs, and that no machine but the given ones could
// serve; empty if there is none.
func (c *Cluster) OnlyOn(name unit.Name, ids []registry.MachineID) (volumeName string, replicated bool) {
	u := c.units.get(name)
	site, bound := c.boundToVolumes(u)
	if !bound {
		site = dataSite{}
	}
	for _, l := range c.fates(u, nil) {
		if l.fate != isOnNetwork && !c.followsPrimary(u) {
			site.copies = append(site.copies, []*volume{l.volume})
		}
	}
	remains := func(v *volume) bool {
		return c.exists(v) && c.machines[v.on].State != Lost && !slices.Contains(ids, v.on)
	}
	for _, copies := range site.copies {
		held := c.volumes.held[copies[0].Name]
		if !slices.ContainsFunc(copies, remains) && !slices.ContainsFunc(held, remains) {
			return copies[0].Name, len(held) > 0
		}
	}
	return "", false
}

// RunsBeyond says whether another copy of a global unit, or another instance of a template, is on
// a ready machine besides the given ones, and is not known to fail.
func (c *Cluster) RunsBeyond(name unit.Name, ids []registry.MachineID) bool {
	isBeyond := func(u *member) bool {
		for s := range u.spots() {
			if !s.leaving && s.m.State == Ready && !slices.Contains(ids, s.m.ID) {
				return true
			}
		}
		return false
	}
	u := c.units.get(name)
	if !u.isReplica() {
		return isBeyond(u)
	}
	return slices.ContainsFunc(c.relatives(u), func(other *member) bool { return other.isSiblingOf(u) && !other.failing && isBeyond(other) })
}

// Crowd is several instances of a template on one machine.
type Crowd struct {
	Template    unit.Name
	Here, Total int
	Separable   bool // a machine without an instance would take one
	Tied        bool // they can only move all at once
}

// crowdMax bounds the instances and machines that are searched for one crowd.
const crowdMax = 100

// Crowds returns the services that have all their instances on a machine, or several that could be
// apart, sorted.
func (c *Cluster) Crowds(id registry.MachineID) (crowds []Crowd) {
	c.settle()
	m, here := c.machines[id], map[unit.Name][]*member{}
	if m == nil {
		return nil
	}
	for _, u := range m.units {
		isService := u.isReplica() && !u.stopped && u.name.Type() == "service"
		if isService && !u.on(m).leaving && !u.isInQuorum() { // see Quorum.Warning
			here[u.replicated()] = append(here[u.replicated()], u)
		}
	}
	for _, units := range here {
		if len(units) < 2 {
			continue
		}
		u := slices.MinFunc(units, byName)
		crowd := Crowd{Template: u.replicated(), Here: len(units), Total: c.countReplicas(u).launched}
		if crowd.Total > crowdMax && crowd.Here < crowd.Total {
			continue
		}
		fitsApart := c.fitsApart(u)
		crowd.Tied = crowd.Here == crowd.Total && !fitsApart && c.areTied(u, units)
		crowd.Separable = fitsApart && c.open.has(m.slot)
		if crowd.Separable || crowd.Here == crowd.Total {
			crowds = append(crowds, crowd)
		}
	}
	slices.SortFunc(crowds, func(a, b Crowd) int { return cmp.Compare(a.Template, b.Template) })
	return crowds
}

// fitsApart says whether u could move by itself to a machine that has no instance of its template.
func (c *Cluster) fitsApart(u *member) bool {
	if c.groupOf(u) != nil || c.sharesData(u) {
		return false
	}
	tried := 0
	for slot := range c.open.all() {
		m := c.bySlot[slot]
		hasOne := slices.ContainsFunc(m.units, func(other *member) bool { return other.isSiblingOf(u) })
		if !hasOne && len(c.problems(u, m)) == 0 {
			return true
		}
		if tried++; tried == crowdMax {
			break
		}
	}
	return false
}
