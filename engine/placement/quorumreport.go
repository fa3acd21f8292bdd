package placement

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/engine/placement/majority"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Quorum describes a store for people.
type Quorum struct {
	QuorumID
	Members []QuorumMember // by name
	// Warning says which members share a machine, and how to separate them; empty: none need to move.
	Warning string
}

// QuorumMember is a member of a store, with its machine if it has one.
type QuorumMember struct {
	Name     unit.Name
	On       registry.MachineID
	Hostname string
	Serves   bool
}

// QuorumsOf describes the stores of which some units are members, sorted.
func (c *Cluster) QuorumsOf(names ...unit.Name) (all []Quorum) {
	c.settle()
	seen := map[QuorumID]bool{}
	for _, name := range names {
		u := c.units.get(name)
		if u != nil && u.isInQuorum() && !seen[u.class.membership.Quorum] {
			seen[u.class.membership.Quorum] = true
			all = append(all, c.describeQuorum(c.quorumOf(u)))
		}
	}
	slices.SortFunc(all, func(a, b Quorum) int { return cmp.Or(cmp.Compare(a.Set, b.Set), cmp.Compare(a.Name, b.Name)) })
	return all
}

// QuorumsOn describes the stores that have a member on one of some machines, sorted.
func (c *Cluster) QuorumsOn(ids ...registry.MachineID) []Quorum {
	if len(c.quorums) == 0 {
		return nil
	}
	var names []unit.Name
	for _, id := range ids {
		names = slices.AppendSeq(names, c.Units(id))
	}
	return c.QuorumsOf(names...)
}

func (c *Cluster) describeQuorum(members []*member) Quorum {
	q := Quorum{QuorumID: members[0].class.membership.Quorum}
	on := map[*machine][]*member{}
	for _, u := range members {
		is := QuorumMember{Name: u.name, Serves: u.active}
		for _, m := range u.placed(nil) {
			is.On = m.ID
			is.Hostname = c.name(m)
			on[m] = append(on[m], u)
		}
		q.Members = append(q.Members, is)
	}
	if len(on) == 0 {
		return q
	}
	machines := slices.SortedFunc(maps.Keys(on), byID)
	fullest := slices.MaxFunc(machines, func(a, b *machine) int { return len(on[a]) - len(on[b]) })
	here := on[fullest]
	if len(here) < 2 {
		return q
	}
	// Five members on three machines share machines too, and need no advice.
	losesMajority := len(members)-len(here) < majority.Of(len(members))
	if fix, canMove := c.separation(here, on); canMove || losesMajority {
		q.Warning = fmt.Sprintf("%d of %d members of quorum %s share %s; %s", len(here), len(members), q.Name, c.name(fullest), fix)
	}
	return q
}

// separation says how to separate the members of one machine. It adds its moves to on.
func (c *Cluster) separation(here []*member, on map[*machine][]*member) (fix string, canMove bool) {
	var commands []string
	fix = "add machines that can run them"
	for _, u := range slices.Backward(here) {
		if slices.ContainsFunc(here, func(other *member) bool { return other != u && c.isTiedTo(u, other) }) {
			fix = "a volume, pod or bridge network ties them together, so give each its own volume, and use an overlay network"
			continue
		}
		to := c.emptiestFor(u, on)
		if left := len(here) - len(commands); to != nil && len(on[to]) <= left-2 {
			on[to] = append(on[to], u)
			commands = append(commands, c.moveCommand(u, to))
		}
	}
	if len(commands) == 0 {
		return fix, false
	}
	return "to separate them: " + strings.Join(commands, ", and once that member serves: "), true
}

// isTiedTo says that two units on one machine can only leave it together.
func (c *Cluster) isTiedTo(u, other *member) bool {
	theirs := maps.Collect(other.volumes())
	for name := range u.volumes() {
		if _, isShared := theirs[name]; isShared && !unit.IsDirectory(name) {
			return true
		}
	}
	return slices.Contains(c.groupOf(u), other)
}

// emptiestFor returns the machine with the fewest members that could run u if it had its data; nil if none.
func (c *Cluster) emptiestFor(u *member, on map[*machine][]*member) (best *machine) {
	c.group = c.groupOf(u)
	defer func() { c.group = nil }()
	for slot := range c.open.all() {
		m := c.bySlot[slot]
		isBetter := best == nil || len(on[m]) < len(on[best])
		if isBetter && len(c.refuseBy(&checks{first: true, withData: true}, u, m)) == 0 {
			best = m
		}
	}
	return best
}

func (c *Cluster) moveCommand(u *member, to *machine) string {
	var volumes []string
	for name := range u.volumes() { // by its file, since a machine reports a new volume late
		if !unit.IsDirectory(name) {
			volumes = append(volumes, name)
		}
	}
	if len(volumes) == 0 || u.class.options.Fresh {
		return fmt.Sprintf("clusterctl move %s %s", u.name, c.name(to))
	}
	return fmt.Sprintf("clusterctl volume move --stop %s %s", strings.Join(volumes, " "), c.name(to))
}
