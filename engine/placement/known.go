package placement

import (
	"iter"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// What the index knows of units: what it was told about them, and where they are.

// PlacedOn returns the machines a unit is on and not leaving, sorted.
func (c *Cluster) PlacedOn(name unit.Name) []registry.MachineID {
	u := c.units.get(name)
	if u == nil {
		return nil
	}
	var ids []registry.MachineID
	for _, m := range u.placed(nil) {
		ids = append(ids, m.ID)
	}
	return ids
}

// placed appends the machines a unit is on and not leaving, sorted.
func (u *member) placed(to []*machine) []*machine {
	if u.more == nil {
		if u.place.m != nil && !u.place.leaving {
			to = append(to, u.place.m)
		}
		return to
	}
	for s := range u.spots() {
		if !s.leaving {
			to = append(to, s.m)
		}
	}
	slices.SortFunc(to, byID)
	return to
}

// Followers returns the wanted units whose MachineOf= means name, and those that
// require it without being of its group, sorted.
func (c *Cluster) Followers(name unit.Name) []unit.Name {
	if c.peers.empty() && len(c.ties) == 0 {
		return nil
	}
	u := c.units.get(name)
	if u == nil { // nothing is known of it, but others may name it
		u = &member{name: name, family: &family{key: opening(string(name))}}
	}
	var few [8]*pattern
	var found []unit.Name
	for _, p := range c.peers.of(u, few[:0]) {
		for f := range p.followers {
			if f != u && f.wanted {
				found = append(found, f.name)
			}
		}
	}
	if len(c.ties) > 0 && !c.IsOverlay(name) {
		for _, f := range c.requiring(u, nil) {
			if f != u && f.wanted && (f.class.options.Global || u.class != nil && u.class.options.Global) {
				found = append(found, f.name)
			}
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// Unit returns what is known of a unit; its Name is always set.
func (c *Cluster) Unit(name unit.Name) Unit {
	u := c.units.get(name)
	if u == nil {
		return Unit{Name: name}
	}
	return u.asUnit(c.IsOverlay(name))
}

func (u *member) asUnit(overlay bool) Unit {
	k, name := u.class, u.name
	to := Unit{Name: name, Options: k.options, Needs: k.needs, Ports: k.ports, Systemd: k.systemd, Source: k.source, Requires: k.needed(), Volumes: k.volumes, Wanted: u.wanted, Drawn: u.drawn, Reached: u.reached, Changed: u.changed, Launched: u.launched, Active: u.active}
	to.Updating, to.Stopped, to.Destroyed = u.updating, u.stopped, u.known && !u.owns
	to.Set, to.Unbounded, to.Settling, to.Restored, to.Handler = k.set, k.unbounded, u.settling, u.restored, u.handler
	to.Overlay, to.Devices = overlay, k.devices
	to.Failing = u.failing
	to.Renewed = u.renewed
	to.RunsJob = u.runsJob
	to.ReplicaOf = k.replicaOf
	to.Membership = k.membership
	to.Executable = k.executable
	to.RoutePorts = k.routePorts
	if u.more != nil {
		to.Unfit, to.Running, to.MoveTo = u.more.unfit, u.more.running, u.more.moveTo
	}
	return to
}

// MachineCount is how many machines are known.
func (c *Cluster) MachineCount() int { return len(c.machines) }

// Expect makes the next calls about these units faster, in a cluster of very many.
func (c *Cluster) Expect(names []unit.Name) { c.units.warm(names) }

// Wanted says whether a unit is to be placed.
func (c *Cluster) Wanted(name unit.Name) bool {
	u := c.units.get(name)
	return u != nil && u.wanted
}

// IsGlobal says whether a unit is to be on each machine that fits.
func (c *Cluster) IsGlobal(name unit.Name) bool {
	u := c.units.get(name)
	return u != nil && u.class.options.Global
}

// Standing says on how many machines a unit is, -1 if it is leaving one, and
// whether SetUnit was called for it.
func (c *Cluster) Standing(name unit.Name) (places int, known bool) {
	u := c.units.get(name)
	if u == nil {
		return 0, false
	}
	for s := range u.spots() {
		if s.leaving {
			return -1, u.known
		}
		places++
	}
	return places, u.known
}

// IsOn says whether a unit has a place on a machine.
func (c *Cluster) IsOn(id registry.MachineID, name unit.Name) bool {
	m, u := c.machines[id], c.units.get(name)
	return m != nil && u != nil && u.on(m) != nil
}

// Unrecorded yields the units that have places without being known. The index must
// not be changed meanwhile.
func (c *Cluster) Unrecorded() iter.Seq[unit.Name] {
	return func(yield func(unit.Name) bool) {
		for u := range c.units.all() {
			if !u.known && !yield(u.name) {
				return
			}
		}
	}
}

// Where yields a unit's places, in no order. The index must not be changed meanwhile.
func (c *Cluster) Where(name unit.Name) iter.Seq2[registry.MachineID, Place] {
	return func(yield func(registry.MachineID, Place) bool) {
		u := c.units.get(name)
		if u == nil {
			return
		}
		for s := range u.spots() {
			if !yield(s.m.ID, Place{Since: s.since, Leaving: s.leaving}) {
				return
			}
		}
	}
}

// Units yields the units that have a place on a machine, leaving or not, in no
// order. The index must not be changed meanwhile.
func (c *Cluster) Units(id registry.MachineID) iter.Seq[unit.Name] {
	return func(yield func(unit.Name) bool) {
		m := c.machines[id]
		if m == nil {
			return
		}
		for _, u := range m.units {
			if !yield(u.name) {
				return
			}
		}
	}
}

// Places returns a copy of a unit's places.
func (c *Cluster) Places(name unit.Name) map[registry.MachineID]Place {
	u := c.units.get(name)
	if u == nil {
		return nil
	}
	places := map[registry.MachineID]Place{}
	for s := range u.spots() {
		places[s.m.ID] = Place{Since: s.since, Leaving: s.leaving}
	}
	return places
}
