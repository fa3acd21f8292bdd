package placement

import (
	"slices"

	"github.com/clusterd/clusterd/engine/placement/majority"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// RuleMajority keeps a member of a store where it is while another member is down. While another
// one is only starting, the rule is RuleMinAvailable, for which clusterctl waits.
const RuleMajority = "majority"

// SetMemberState gives the function that says how a member of a store is, by the registry's records.
func (c *Cluster) SetMemberState(f func(unit.Name) majority.Member) { c.memberState = f }

// RestartsWith returns a unit and all that it requires: systemd restarts it along with each of them.
// withSharers adds the other users of its volumes, which can move the data into a pool.
func (c *Cluster) RestartsWith(name unit.Name, withSharers bool) []unit.Name {
	all := []unit.Name{name}
	for i := 0; i < len(all); i++ {
		for _, required := range c.Unit(all[i]).Requires {
			if next := all[i].Companion(required); !slices.Contains(all, next) {
				all = append(all, next)
			}
		}
	}
	if withSharers {
		all = append(all, c.DataGroup(name, map[unit.Name]bool{})...)
	}
	return all
}

// MembersRestartedBy returns the members of stores that restart when a unit does so on a machine.
// withSharers is as in RestartsWith.
func (c *Cluster) MembersRestartedBy(name unit.Name, id registry.MachineID, withSharers bool) (members []unit.Name) {
	if len(c.quorums) == 0 || c.machines[id] == nil {
		return nil
	}
	for _, u := range c.machines[id].units {
		if u.isInQuorum() && slices.Contains(c.RestartsWith(u.name, withSharers), name) {
			members = append(members, u.name)
		}
	}
	slices.Sort(members)
	return members
}

// QuorumWait says why some units may not stop together now, for the sake of a store; nil if they may.
func (c *Cluster) QuorumWait(names ...unit.Name) *majority.Wait {
	var s stop
	for _, name := range names {
		if u := c.units.get(name); u != nil {
			s.units = append(s.units, u)
		}
	}
	return c.quorumWait(s)
}

func (c *Cluster) quorumWait(s stop) *majority.Wait {
	for _, u := range s.units {
		if !u.isInQuorum() || !u.launched {
			continue
		}
		id := u.class.membership.Quorum
		var members []majority.Member
		for _, other := range c.quorums[id] {
			if !other.class.membership.Joining {
				members = append(members, c.asMember(other, s))
			}
		}
		if wait := majority.Judge(id.Name, members); wait != nil {
			return wait
		}
	}
	return nil
}

// asMember adds to a member's state what this pass has decided, and the registry does not show yet.
func (c *Cluster) asMember(u *member, s stop) majority.Member {
	m := majority.Member{Name: u.name, State: majority.Steady, Serves: true}
	switch {
	case !c.resting && c.memberState != nil:
		m = c.memberState(u.name)
		isAboutToStop := slices.Contains(s.stopping, u) || u.active && !c.goesOnServing(u)
		if isAboutToStop || u.hasJustMoved() {
			m.State = majority.Changing
		}
	case !u.launched, u.failing, u.isStranded(): // a simulation takes for granted that the rest will serve
		m = majority.Member{Name: u.name, State: majority.Down}
	}
	m.Stops = slices.Contains(s.units, u)
	return m
}

// keptForQuorum is quorumWait for a drain, a move or a reboot.
func (c *Cluster) keptForQuorum(s stop) *stay {
	switch wait := c.quorumWait(s); {
	case wait == nil:
		return nil
	case wait.Lasting:
		return &stay{rule: RuleMajority, detail: wait.Text, isLast: true}
	default:
		return &stay{rule: RuleMinAvailable, detail: wait.Text, isLast: true}
	}
}
