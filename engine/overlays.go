package engine

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/rollout"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// overlays keeps the unit of each overlay network on the machines of its members. Placement
// counts the members by their present files; overlays adds what only the records show.
//
// The unit has the same target on its machines as any required unit. So once it is launched,
// an agent that gives it a new text starts the members again that stopped with it.
type overlays struct {
	cluster  *placement.Cluster
	records  *records
	queue    *queue
	machines *machines
	files    *files

	waiting unitSets // the units to decide again when a unit's records change, by that unit
}

// isNetwork says whether a unit is to follow the members of an overlay network. Its newest file
// counts, also while machines have another. before is the answer while that file is missing.
func (ov *overlays) isNetwork(u *unitEntry, before bool) bool {
	if !strings.Contains(string(u.name), "-network") || u.rec == nil || u.rec.Target == registry.Target_GONE {
		return false
	}
	src := ov.records.text(unit.Hash(u.rec.File))
	if src == nil {
		return before
	}
	f, err := unit.Parse(string(u.name), src)
	return err == nil && f.IsOverlay(u.name)
}

// toPlacement is what placement has to know of a network's unit. What its file asks of machines
// doesn't count, and nothing has to come after it: it starts with its first member.
func (ov *overlays) toPlacement(u *unitEntry, before placement.Unit, files []unit.Hash) placement.Unit {
	file := unit.Hash(u.rec.File)
	asks, err := ov.files.demandsOf(u, file, before)
	if err != nil {
		ov.records.trouble[u.name], file = err.Error(), ""
	}
	return placement.Unit{
		Name: u.name, Overlay: true, Reached: true, Updating: rollout.PhaseOf(u.rec) == rollout.Forward,
		Options: unit.Options{UpdateSettle: asks.options.UpdateSettle}, Source: string(newSources(file, files)),
	}
}

// note is called when a unit was synced.
func (ov *overlays) note(before, after placement.Unit) {
	if len(ov.waiting) > 0 {
		maps.Copy(ov.queue.dirty, ov.waiting[after.Name])
		delete(ov.waiting, after.Name)
	}
	if before.Overlay != after.Overlay || after.Overlay && before.Updating != after.Updating {
		ov.queue.mark(ov.cluster.Requiring(after.Name)...)
	}
}

// addTo adds the decisions about the networks among names, and those whose members were given
// other machines. joined returns the ingress machines of a network.
func (ov *overlays) addTo(decisions []placement.Decision, names []unit.Name, joined func(unit.Name) []registry.MachineID) []placement.Decision {
	networks := ov.cluster.StaleOverlays()
	for _, name := range names {
		if ov.cluster.IsOverlay(name) {
			networks = append(networks, name)
		}
	}
	slices.Sort(networks)
	for _, name := range slices.Compact(networks) {
		if ov.records.decidable(name) {
			decisions = append(decisions, ov.cluster.Follow(name, func(id registry.MachineID) bool { return ov.neededOn(id, name) }, joined(name)...))
		}
	}
	return decisions
}

// neededOn says whether a machine on which no member is placed may still run one, which would stop
// with the network: one that is leaving, has an earlier version there, or is unclaimed.
func (ov *overlays) neededOn(id registry.MachineID, network unit.Name) bool {
	m := ov.machines.byID[id]
	if m == nil || m.known.State == placement.Lost {
		return false
	}
	for _, name := range slices.AppendSeq(sortedKeys(m.strays), ov.cluster.Units(id)) {
		if ov.cluster.IsOverlay(name) {
			continue
		}
		u := ov.records.unit(name)
		o := u.observed.at(id)
		if ov.requires(u, u.assigned.at(id).GetFile(), network) || ov.machines.isCurrent(id, o) && holdsUnit(o) && ov.requires(u, o.File, network) {
			ov.waiting.set(name, network, true)
			return true
		}
	}
	return false
}

// requires says whether a unit with this file requires another.
func (ov *overlays) requires(u *unitEntry, file string, other unit.Name) bool {
	if !ov.files.has(unit.Hash(file)) {
		return false
	}
	asks, _ := ov.files.demandsOf(u, unit.Hash(file), ov.cluster.Unit(u.name)) // a bad file requires nothing
	return slices.ContainsFunc(asks.requires, func(name unit.Name) bool { return u.name.Companion(name) == other })
}

// awaitedOn says that a machine is still stopping one of a unit's networks, and would stop the unit
// with it.
func (ov *overlays) awaitedOn(id registry.MachineID, name unit.Name) bool {
	for _, network := range ov.cluster.Overlays(name) {
		if rec, there := ov.records.Get(registry.AssignmentKey(id, network)); there && ov.records.readAssignment(rec).leaving() {
			ov.waiting.set(network, name, true)
			return true
		}
	}
	return false
}

// readHandler gives placement what a handler requires. It is loaded without being wanted, so its
// file has not been read, and it may be a member.
func (ov *overlays) readHandler(u *unitEntry, to *placement.Unit) {
	if u.rec == nil || to.Wanted || to.Overlay {
		return
	}
	if asks, err := ov.files.demandsOf(u, unit.Hash(u.rec.File), placement.Unit{}); err == nil {
		to.Requires = asks.requires
	}
}
