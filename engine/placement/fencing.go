package placement

import (
	"slices"

	"github.com/clusterd/clusterd/unit"
)

// holds says that a unit which is on m stays there: m may still run it.
func (m *machine) holds(u *member) bool {
	return m.State == Held || m.State == Lost && m.MayOutlive(u.name, u.class.options.Fencing)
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
		if s := u.on(h.m); s != nil && !s.leaving && h.m.holds(u) {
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
		if s.leaving || !s.m.registered || s.m.State != Lost {
			continue
		}
		for _, other := range append(c.groupOf(u), u) {
			if there := other.on(s.m); there != nil && !there.leaving && s.m.holds(other) {
				return s.m.Machine, true
			}
		}
	}
	return Machine{}, false
}
