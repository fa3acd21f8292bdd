package placement

import (
	"iter"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// The members of an overlay network are the units that require its unit. That unit is never
// wanted, so it ties no members together and Plan leaves it alone: the caller puts it where
// the members are. Members are counted by machine, so that no decision has to visit them all.

// RuleNetwork keeps a unit off the machines that can't join one of its overlay networks.
const RuleNetwork = "network"

// Network is what limits the machines of an overlay network. Each text ends with its fix.
type Network struct {
	Problem        string                        // why no machine can have it; empty: none
	Full           string                        // why no further machine gets a slice; empty: it isn't full
	Lacks          registry.Shortage             // the cause of Full
	MachineSubnets map[registry.MachineID]bool   // the machines that have a slice
	Refused        map[registry.MachineID]string // why machines refuse it
}

// overlay is an overlay network whose unit is known.
type overlay struct {
	unit    *member
	name    unit.Network
	members tally             // those that are not leaving
	touched map[*machine]bool // machines that got their first member or lost their last; see StaleOverlays
	guests  map[*machine]bool // those that had no member, and got it for the ingress
}

// SetNetwork says what limits a network. It keeps the maps.
func (c *Cluster) SetNetwork(name unit.Network, n Network) {
	if c.networks[name] = n; n.Problem == "" && n.Full == "" && len(n.MachineSubnets)+len(n.Refused) == 0 {
		delete(c.networks, name)
	}
}

// Network returns what SetNetwork was told.
func (c *Cluster) Network(name unit.Network) Network { return c.networks[name] }

// IsOverlay says whether a unit is that of an overlay network.
func (c *Cluster) IsOverlay(name unit.Name) bool { return c.overlays[name] != nil }

// setOverlay says whether a known unit is that of an overlay network.
func (c *Cluster) setOverlay(u *member, is bool) {
	if is == c.IsOverlay(u.name) {
		return
	}
	if !is {
		delete(c.stale, c.overlays[u.name])
		delete(c.overlays, u.name)
		return
	}
	n := &overlay{unit: u, touched: map[*machine]bool{}}
	n.name, _ = u.name.Network()
	c.overlays[u.name] = n
	for _, other := range c.requiring(u, nil) {
		for s := range other.spots() {
			if !s.leaving && s.m.slot >= 0 {
				n.members.change(s.m.slot, 1)
			}
		}
	}
}

// overlaysOf yields the overlay networks that a unit is a member of.
func (c *Cluster) overlaysOf(u *member) iter.Seq[*overlay] {
	return func(yield func(*overlay) bool) {
		if len(c.overlays) == 0 {
			return
		}
		for _, t := range u.class.requires {
			if n := c.overlays[u.name.Companion(t.to)]; n != nil && !yield(n) {
				return
			}
		}
	}
}

func (c *Cluster) isOnOverlay(u *member) bool {
	for range c.overlaysOf(u) {
		return true
	}
	return false
}

// Overlays returns the units of the overlay networks that a unit is a member of.
func (c *Cluster) Overlays(name unit.Name) (names []unit.Name) {
	if len(c.overlays) == 0 {
		return nil
	}
	if u := c.units.get(name); u != nil {
		for n := range c.overlaysOf(u) {
			names = append(names, n.unit.name)
		}
	}
	return names
}

// Requiring returns the units that require one, in no order.
func (c *Cluster) Requiring(name unit.Name) (names []unit.Name) {
	for _, u := range c.requiring(&member{name: name}, nil) {
		names = append(names, u.name)
	}
	return names
}

// countMember counts a unit on a machine in its overlay networks, or takes that back.
func (c *Cluster) countMember(u *member, m *machine, by int) {
	for n := range c.overlaysOf(u) {
		had := n.members.has(m.slot)
		if n.members.change(m.slot, by); had != n.members.has(m.slot) && c.trial == nil {
			n.touched[m], c.stale[n] = true, true
		}
	}
}

// StaleOverlays returns the units of the overlay networks whose members have come to another
// machine, or left one, since it was last called. They are in no order.
func (c *Cluster) StaleOverlays() (names []unit.Name) {
	for n := range c.stale {
		for m := range n.touched {
			if s := n.unit.on(m); (s != nil && !s.leaving && !n.guests[m]) != (c.machines[m.ID] == m && n.members.has(m.slot)) {
				names = append(names, n.unit.name)
				break
			}
		}
		clear(n.touched)
	}
	clear(c.stale)
	return names
}

// Follow decides about the unit of an overlay network, and takes it as placed: it is on the machines
// of its members, and on some ingress machines. On other machines it stays for as long as it is needed there.
func (c *Cluster) Follow(name unit.Name, needed func(registry.MachineID) bool, ingress ...registry.MachineID) Decision {
	c.settle()
	n, on := c.overlays[name], map[*machine]bool{}
	for slot := range n.members.all() {
		if m := c.bySlot[slot]; m.registered {
			on[m] = true
		}
	}
	n.guests = map[*machine]bool{}
	for _, id := range ingress {
		if m := c.machines[id]; m != nil && m.registered && !on[m] {
			on[m], n.guests[m] = true, true
		}
	}
	var v verdict
	for _, m := range n.unit.placed(nil) {
		if on[m] || m.registered && needed(m.ID) {
			on[m] = true
		} else {
			v.off = append(v.off, m)
		}
	}
	v.on = slices.SortedFunc(maps.Keys(on), byID)
	c.applyVerdict(n.unit, v)
	var p planning
	reason := "an overlay network is on the machines of its members"
	if len(ingress) > 0 {
		reason += ", and of the ingress"
	}
	return Decision{Unit: name, On: p.list(v.on), Off: p.list(v.off), Reason: reason}
}

// against says what keeps members of a network off a machine; nothing if the rule is empty.
func (c *Cluster) against(n *overlay, m *machine) problem {
	switch limits := c.networks[n.name]; {
	case limits.Problem != "":
		return problem{RuleNetwork, "can't join " + string(n.name) + ": " + limits.Problem}
	case limits.Refused[m.ID] != "":
		return problem{RuleNetwork, "can't join " + string(n.name) + ": " + limits.Refused[m.ID]}
	case limits.Full != "" && !limits.MachineSubnets[m.ID]:
		return problem{RuleNetwork, "can't join " + string(n.name) + ": " + limits.Full}
	}
	return problem{}
}

// joinsNetworks says whether a machine can have u's overlay networks.
func (c *Cluster) joinsNetworks(k *checks, u *member, m *machine) bool {
	for n := range c.overlaysOf(u) {
		if p := c.against(n, m); p.rule != "" && !k.add(p.rule, p.detail) {
			return false
		}
	}
	return true
}

// keepsNetworks is joinsNetworks for a machine that u is on. Only a unit that can't have started
// there leaves. While a network gets a new version none does: if a machine can't have that, the
// update has to fail there and be rolled back.
func (c *Cluster) keepsNetworks(k *checks, u *member, m *machine) bool {
	if (u.active || u.reached) && !u.class.options.Global {
		return true
	}
	for n := range c.overlaysOf(u) {
		limits := c.networks[n.name]
		hasSlice := limits.MachineSubnets[m.ID] && limits.Refused[m.ID] == ""
		if n.unit.updating || hasSlice {
			continue
		}
		if p := c.against(n, m); p.rule != "" && !k.add(p.rule, p.detail) {
			return false
		}
	}
	return true
}

// toNetworks limits the search to the machines that can have u's overlay networks. It is false
// when none can.
func (s *search) toNetworks(u *member) bool {
	c := s.c
	for n := range c.overlaysOf(u) {
		limits := c.networks[n.name]
		if limits.Problem != "" {
			return false
		}
		if limits.Full != "" {
			s.within(c.setOfIDs(maps.Keys(limits.MachineSubnets)))
		}
		if len(limits.Refused) > 0 {
			s.without(c.setOfIDs(maps.Keys(limits.Refused)))
		}
	}
	return true
}

func (c *Cluster) setOfIDs(ids iter.Seq[registry.MachineID]) *set {
	found := &set{}
	for id := range ids {
		if m := c.machines[id]; m != nil {
			found.add(m.slot)
		}
	}
	return found
}

// networks names the machines that can't have the unit's overlay networks.
func (r *refusals) networks() {
	for n := range r.c.overlaysOf(r.u) {
		limits := r.c.networks[n.name]
		all := func(s *set) { // they have the same reason
			if s.n > 0 {
				p := r.c.against(n, r.c.bySlot[s.first()])
				r.add(p.rule, p.detail, s)
			}
		}
		rest := r.ready.clone()
		if limits.Problem != "" {
			all(&rest)
			continue
		}
		refused := r.c.setOfIDs(maps.Keys(limits.Refused))
		refused.within(&rest)
		for slot := range refused.all() {
			all(&set{few: []int32{slot}, n: 1})
		}
		if limits.Full != "" {
			rest.minus(refused)
			rest.minus(r.c.setOfIDs(maps.Keys(limits.MachineSubnets)))
			all(&rest)
		}
	}
}

// networkLadders appends the ladders of a member: the instances of a template go apart, and
// otherwise members go where others of their network are.
func (c *Cluster) networkLadders(u *member, all [][]*set) [][]*set {
	if u.family.key != "" && c.isOnOverlay(u) {
		all = append(all, c.spreadOf(u, "hostname").rungs())
	}
	for n := range c.overlaysOf(u) {
		all = append(all, []*set{&n.members.set, &c.registered})
	}
	return all
}
