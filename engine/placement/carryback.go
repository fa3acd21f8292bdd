package placement

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// A machine finds out only during a move that it can't take a unit's directory, and then refuses the unit.
// The unit tries the other machines, with the units that are tied to it. If none is left, all return to the
// machine that has the directory, even if that is drained. The refusals last as long as the reason
// for the move, or the units would try the same machines over and over.

// refusalOfFollower returns why a machine has refused the directory of a unit that follows u, directly or
// through others. u would leave that follower without a machine.
func (c *Cluster) refusalOfFollower(u *member, m *machine) (p problem, isRefused bool) {
	if len(m.taken) == 0 {
		return p, false
	}
	for _, f := range c.reachable(u, c.followersOf)[1:] {
		if p := m.taken[f.name]; p.rule == registry.RuleNoData {
			return problem{p.rule, "refuses " + string(f.name) + ": it " + p.detail}, true
		}
	}
	return p, false
}

// refusingFollowers returns the machines that have a [Cluster.refusalOfFollower].
func (c *Cluster) refusingFollowers(u *member) (machines []*machine) {
	if len(c.taken) == 0 {
		return nil
	}
	for _, f := range c.reachable(u, c.followersOf)[1:] {
		machines = append(machines, c.refusingDirectory(f)...)
	}
	return machines
}

func (c *Cluster) refusingDirectory(u *member) (machines []*machine) {
	for m := range c.taken[u.name] {
		if m.taken[u.name].rule == registry.RuleNoData {
			machines = append(machines, m)
		}
	}
	return machines
}

func (c *Cluster) takesFollowers(k *checks, u *member, m *machine) bool {
	p, isRefused := c.refusalOfFollower(u, m)
	return !isRefused || k.add(p.rule, p.detail)
}

// whyLeave says why a unit that fits a machine is to leave it if it can; empty if it isn't.
func (c *Cluster) whyLeave(u *member, m *machine) string {
	if why := m.whyShed(u); why != "" {
		return why
	}
	p, _ := c.refusalOfFollower(u, m)
	return p.detail
}

// waysBack returns the machines that have the refused directories of u and of the units tied to it.
func (c *Cluster) waysBack(u *member) (homes []*machine) {
	if len(c.taken) == 0 {
		return nil
	}
	for _, other := range c.reachable(u, c.tiedTo) {
		if len(c.refusingDirectory(other)) == 0 {
			continue
		}
		for _, v := range c.localData(other, nil) {
			homes = append(homes, c.machines[v.on])
		}
	}
	slices.SortFunc(homes, byID)
	return slices.Compact(homes)
}

// wayBack returns one of [Cluster.waysBack] that takes u; nil if there is none.
func (c *Cluster) wayBack(u *member) *machine {
	for _, home := range c.waysBack(u) {
		if len(c.refuse(u, home, true)) == 0 {
			return home
		}
	}
	return nil
}

// groupsWayBack is wayBack for the group that is being decided.
func (c *Cluster) groupsWayBack() *machine {
	for _, home := range c.waysBack(c.group[0]) {
		if c.takesAll(home) == nil {
			return home
		}
	}
	return nil
}

// RefusesDirectory says that a machine is known to refuse the directory of a unit.
func (c *Cluster) RefusesDirectory(id registry.MachineID, name unit.Name) bool {
	m := c.machines[id]
	return m != nil && m.taken[name].rule == registry.RuleNoData
}

// CarryIsOver says that the move in which machines have refused a unit's directory has ended: the
// directory is lost, or the unit and those tied to it have their directories where they can stay.
func (c *Cluster) CarryIsOver(name unit.Name) bool {
	u := c.units.get(name)
	if u == nil || len(c.refusingDirectory(u)) == 0 {
		return false
	}
	c.settle()
	isInReach := func(v *volume) bool { return c.machines[v.on].State != Lost || v.OnNetwork }
	if !slices.ContainsFunc(c.localData(u, nil), isInReach) {
		return true
	}
	return !slices.ContainsFunc(c.reachable(u, c.tiedTo), c.isUnderWay)
}

// isUnderWay says that a unit is to leave its machine, or has yet to get a machine or a directory.
func (c *Cluster) isUnderWay(u *member) bool {
	placed := u.placed(nil)
	isAskedToMove := u.more != nil && u.more.moveTo != ""
	if len(placed) != 1 || isAskedToMove {
		return true
	}
	return c.hold(u, placed[0]) != stays || c.awaitsData(u, placed[0])
}

// awaitsData says that some of a unit's local data is still known only on another machine.
func (c *Cluster) awaitsData(u *member, m *machine) bool {
	isElsewhere := func(l localLocation) bool { return l.on != m.ID && l.fate != staysBehind }
	return len(c.carried(u, m)) > 0 || slices.ContainsFunc(c.fates(u, m), isElsewhere)
}

// Tied returns the units that have to be on one machine with a unit, directly or through others.
func (c *Cluster) Tied(name unit.Name) (names []unit.Name) {
	if u := c.units.get(name); u != nil {
		for _, other := range c.reachable(u, c.tiedTo)[1:] {
			names = append(names, other.name)
		}
	}
	return names
}

// followersOf leaves out the units that follow a pattern, which any matching unit satisfies.
func (c *Cluster) followersOf(u *member) []*member {
	p := c.peers.named[string(u.name)]
	if p == nil {
		return nil
	}
	return slices.SortedFunc(maps.Keys(p.followers), byName)
}

func (c *Cluster) tiedTo(u *member) []*member {
	tied := slices.Concat(c.followersOf(u), c.groupOf(u))
	for _, peer := range u.class.options.MachineOf {
		tied = append(tied, c.units.get(unit.Name(peer)))
	}
	return tied
}

// reachable returns u, and then the wanted units that next leads to in any number of steps. Global units
// don't move, so they are left out.
func (c *Cluster) reachable(u *member, next func(*member) []*member) []*member {
	all := []*member{u}
	for i := 0; i < len(all); i++ {
		for _, other := range next(all[i]) {
			moves := other != nil && other.wanted && !other.class.options.Global
			if moves && !slices.Contains(all, other) {
				all = append(all, other)
			}
		}
	}
	return all
}
