package placement

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// primaryLadder puts the only control machine first for a unit with a standby, if only one other
// machine can have a copy. On that one the unit would be fenced when its standby dies.
func (c *Cluster) primaryLadder(u *member) [][]*set {
	if !c.isPair() || !c.hasStandby(u) {
		return nil
	}
	control := c.metadata[registry.MetadataControl]
	pools := c.metadata[registry.FactPool]
	first, others := &set{}, c.registered.clone()
	for slot := range control.has.all() {
		first.set(slot, pools.has.has(slot))
	}
	others.minus(first)
	return [][]*set{{first, &others}}
}

func (c *Cluster) isPair() bool {
	control := c.metadata[registry.MetadataControl]
	pools := c.metadata[registry.FactPool]
	return control != nil && pools != nil && control.has.n == 1 && pools.has.n == 2
}

// LeadsPair says that a machine is the only control machine, and that two machines can have copies.
func (c *Cluster) LeadsPair(id registry.MachineID) bool {
	m := c.machines[id]
	return m != nil && m.registered && c.isPair() && c.metadata[registry.MetadataControl].has.has(m.slot)
}

// hasStandby says whether a unit, or the group in which it is being placed, asks for a standby.
func (c *Cluster) hasStandby(u *member) bool {
	asks := func(u *member) bool { return u.class.options.Replication().Copies > 1 }
	return asks(u) || slices.Contains(c.group, u) && slices.ContainsFunc(c.group, asks)
}
