package placement

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/engine/placement/majority"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// The members of a store are kept apart in two ways. A member that needs a machine gets one with the
// fewest members, so a store also runs on fewer machines than it has members. And a drain, a reboot
// or a loss does not bring members closer together, because no unit moves back afterwards. No member
// is ever expelled for its neighbours: a running store may get the key at any time.

// RuleQuorum keeps a member of a store from moving to the machine of another member.
const RuleQuorum = "quorum"

// QuorumID identifies a store. Units without a set share the empty one.
type QuorumID struct{ Set, Name string }

// Membership is a unit's part in a store. The zero value is none.
type Membership struct {
	Quorum QuorumID
	// Joining says that a release has created the unit, and starts it later. Nobody waits for it.
	Joining bool
	// Former says that only the version before its last update had the key. Members that have yet
	// to get that update wait for it, and nothing else counts it.
	Former bool
}

func (u *member) isInQuorum() bool {
	return u.class.membership.Quorum.Name != "" && !u.class.membership.Former
}

// rejoin updates Cluster.quorums for a unit that is about to get the class k.
func (c *Cluster) rejoin(u *member, k *class) {
	was := u.class.membership.Quorum
	is := k.membership.Quorum
	if was == is {
		return
	}
	c.quorums[was] = slices.DeleteFunc(c.quorums[was], func(other *member) bool { return other == u })
	if len(c.quorums[was]) == 0 {
		delete(c.quorums, was)
	}
	if is.Name != "" {
		i, _ := slices.BinarySearchFunc(c.quorums[is], u, byName)
		c.quorums[is] = slices.Insert(c.quorums[is], i, u)
	}
}

// quorumOf returns the members of u's store, sorted, with u among them; nil if u is no member.
func (c *Cluster) quorumOf(u *member) []*member {
	if u == nil || !u.isInQuorum() {
		return nil
	}
	all := slices.Clone(c.quorums[u.class.membership.Quorum])
	return slices.DeleteFunc(all, func(other *member) bool { return !other.isInQuorum() })
}

// QuorumPeers returns the other members of a unit's store, sorted.
func (c *Cluster) QuorumPeers(name unit.Name) (peers []unit.Name) {
	if len(c.quorums) == 0 {
		return nil
	}
	for _, other := range c.quorumOf(c.units.get(name)) {
		if other.name != name {
			peers = append(peers, other.name)
		}
	}
	return peers
}

// membersBeside returns the members that some units would meet on a machine.
func (c *Cluster) membersBeside(m *machine, units ...*member) (found []*member) {
	for _, u := range units {
		if !u.isInQuorum() {
			continue
		}
		for _, other := range m.units {
			isPeer := other.isInQuorum() && other.class.membership.Quorum == u.class.membership.Quorum
			if isPeer && other.staysOn(m) && !slices.Contains(units, other) {
				found = append(found, other)
			}
		}
	}
	return found
}

// gathers says that a member would meet more members on a machine than where it is.
func (c *Cluster) gathers(u *member, to *machine) bool {
	there := len(c.membersBeside(to, u))
	hasFewer := func(from *machine) bool { return len(c.membersBeside(from, u)) < there }
	return there > 0 && slices.ContainsFunc(u.placed(nil), hasFewer)
}

// GathersMembers says whether moving some volumes to a machine would bring the members of a store
// closer together.
func (c *Cluster) GathersMembers(volumes []string, to registry.MachineID) bool {
	if len(c.quorums) == 0 || c.machines[to] == nil {
		return false
	}
	return slices.ContainsFunc(c.usersOf(volumes), func(u *member) bool { return c.gathers(u, c.machines[to]) })
}

// keepsApart is the check of RuleQuorum. It does not apply to a standby copy, which is better beside
// another member than nowhere.
func (c *Cluster) keepsApart(k *checks, u *member, m *machine) bool {
	if k.withData || !c.gathers(u, m) || !c.canAwaitMachine(u) {
		return true
	}
	other := slices.MinFunc(c.membersBeside(m, u), byName)
	return k.add(RuleQuorum, fmt.Sprintf("runs %s, another member of quorum %s", other.name, u.class.membership.Quorum.Name))
}

// canAwaitMachine says that a placed member need not move at any cost. It has to if an operator asks
// for that, if its data or its file decide, or if its store has no majority without it.
func (c *Cluster) canAwaitMachine(u *member) bool {
	isDirected := func(u *member) bool {
		_, hasData := c.bound(u)
		return hasData || u.more != nil && u.more.moveTo != ""
	}
	if isDirected(u) || slices.ContainsFunc(c.group, isDirected) {
		return false
	}
	from := u.placed(nil)[0]
	if !from.registered || len(c.expel(u, from)) > 0 {
		return false
	}
	if from.State != Lost {
		return true
	}
	members := c.quorumOf(u)
	left := 0
	for _, other := range members {
		isPresent := slices.ContainsFunc(other.placed(nil), func(m *machine) bool { return m.State != Lost })
		if isPresent && other.launched {
			left++
		}
	}
	return left >= majority.Of(len(members))
}

// refusedByQuorum returns the machines that RuleQuorum keeps a unit off.
func (c *Cluster) refusedByQuorum(u *member) (refused []problemOn) {
	for _, other := range c.quorumOf(u) {
		for _, m := range other.placed(nil) {
			k := checks{first: true}
			if m.registered && !c.keepsApart(&k, u, m) {
				refused = append(refused, problemOn{problem: k.found[0], m: m})
			}
		}
	}
	return refused
}
