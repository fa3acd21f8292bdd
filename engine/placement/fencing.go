package placement

import (
	"slices"

	"github.com/clusterd/clusterd/unit"
)

// holds says that a unit which is on m stays there: m may still run it.
func (c *Cluster) holds(m *machine, u *member) bool {
	return m.State == Held || m.State == Lost && m.MayOutlive(u.name, c.fencingOf(u))
}

// FencingOf returns the fencing that is in force for a unit: that of its file, or else Fencing=manual for
// the only writer of a directory on a network file system.
func (c *Cluster) FencingOf(name unit.Name) unit.Fencing {
	if u := c.units.get(name); u != nil {
		return c.fencingOf(u)
	}
	return unit.FencingNone
}

func (c *Cluster) fencingOf(u *member) unit.Fencing {
	o := &u.class.options
	if o.Fencing == unit.FencingNone && !o.DeclinesFencing && c.isSoleWriterOnNetwork(u) {
		return unit.FencingManual
	}
	return o.Fencing
}

// MayOutlive says that a unit with this fencing may still run on a lost machine.
func (m *Machine) MayOutlive(name unit.Name, kind unit.Fencing) bool {
	switch {
	case m.Sure == unit.FencingManual:
		return false
	case slices.Contains(m.RunsOn, name):
		return true
	}
	return kind > m.Sure && !slices.Contains(m.Ended, name)
}

// holdsAny reports whether a group's units on a machine must stay, because the machine
// may still run one of them.
func (c *Cluster) holdsAny(h home) bool {
	if !h.m.registered || h.placed == 0 {
		return false
	}
	for _, u := range c.group {
		if s := u.on(h.m); s != nil && !s.leaving && c.holds(h.m, u) {
			return true
		}
	}
	return false
}

// AwaitsEnd returns the machine that a unit stays on although the machine is lost,
// because it isn't certain yet that the unit, or another that it goes with, has
// ended there.
func (c *Cluster) AwaitsEnd(name unit.Name) (Machine, bool) {
	u := c.units.get(name)
	if u == nil {
		return Machine{}, false
	}
	for s := range u.spots() {
		if !s.m.registered || s.m.State != Lost {
			continue
		}
		if s.leaving { // the machine was lost during a planned move
			if c.fencingOf(u) == unit.FencingManual && c.holds(s.m, u) {
				return s.m.Machine, true
			}
			continue
		}
		for _, other := range append(c.groupOf(u), u) {
			if there := other.on(s.m); there != nil && !there.leaving && c.holds(s.m, other) {
				return s.m.Machine, true
			}
		}
	}
	return Machine{}, false
}
