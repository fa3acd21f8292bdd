package network

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// overlays keeps the unit of each overlay network on the machines of its members. Placement
// counts the members by their present files; Overlays adds what only the records show.
//
// The unit has the same target on its machines as any required unit. So once it is launched,
// an agent that gives it a new text starts the members again that stopped with it.
type overlays struct {
	*state.State

	limits  *overlayLimits
	waiting state.UnitSets // the units to decide again when a unit's records change, by that unit
}

// NewOverlays returns the controller for a state that has no records yet.
func NewOverlays(s *state.State) *overlays {
	return &overlays{State: s, limits: newOverlayLimits(s), waiting: state.UnitSets{}}
}

// Attach implements [controller.Controller].
func (ov *overlays) Attach(h *controller.Hooks) {
	h.Watch(registry.NetworksPrefix, ov.limits.applyNetwork)
	h.Watch(registry.TunnelsPrefix, ov.limits.applyTunnel)
	h.BeforeSync.Add(ov.limits.wake)
	h.UnitSynced.Add(ov.note)
}

// IsNetwork says whether a unit is to follow the members of an overlay network. Its newest file
// counts, also while machines have another. before is the answer while that file is missing.
func (ov *overlays) IsNetwork(u *state.Unit, before bool) bool {
	if !strings.Contains(string(u.Name), "-network") || u.Record == nil || u.Record.Target == registry.Target_GONE {
		return false
	}
	src := ov.Records.Text(unit.Hash(u.Record.File))
	if src == nil {
		return before
	}
	f, err := unit.Parse(string(u.Name), src)
	return err == nil && f.IsOverlay(u.Name)
}

// ToPlacement is what placement has to know of a network's unit. What its file asks of machines
// doesn't count, and nothing has to come after it: it starts with its first member.
func (ov *overlays) ToPlacement(u *state.Unit, before placement.Unit) placement.Unit {
	file := unit.Hash(u.Record.File)
	asks, err := ov.Files.DemandsOf(u, file, before)
	if err != nil {
		ov.Records.Trouble[u.Name], file = err.Error(), ""
	}
	return placement.Unit{
		Name: u.Name, Overlay: true, Reached: true, Updating: rolling.PhaseOf(u.Record) == rolling.Forward,
		Options: unit.Options{UpdateSettle: asks.Options.UpdateSettle}, Source: string(state.NewSources(file, u.AppendFiles(nil))),
	}
}

// note is called when a unit was synced.
func (ov *overlays) note(_ *state.Unit, after *placement.Unit) {
	if len(ov.waiting) > 0 {
		maps.Copy(ov.Queue.Dirty, ov.waiting[after.Name])
		delete(ov.waiting, after.Name)
	}
}

// AddTo adds the decisions about the networks among names, and those whose members were given
// other machines. joined returns the ingress machines of a network.
func (ov *overlays) AddTo(decisions []placement.Decision, names []unit.Name, joined func(unit.Name) []registry.MachineID) []placement.Decision {
	networks := ov.Cluster.StaleOverlays()
	for _, name := range names {
		if ov.Cluster.IsOverlay(name) {
			networks = append(networks, name)
		}
	}
	slices.Sort(networks)
	for _, name := range slices.Compact(networks) {
		if ov.Records.Decidable(name) {
			decisions = append(decisions, ov.Cluster.Follow(name, func(id registry.MachineID) bool { return ov.NeededOn(id, name) }, joined(name)...))
		}
	}
	return decisions
}

// NeededOn says whether a machine on which no member is placed may still run one, which would stop
// with the network: one that is leaving, has an earlier version there, or is unclaimed.
func (ov *overlays) NeededOn(id registry.MachineID, network unit.Name) bool {
	m := ov.Machines.ByID[id]
	if m == nil || m.Known.State == placement.Lost {
		return false
	}
	for _, name := range slices.AppendSeq(state.SortedKeys(m.Strays), ov.Cluster.Units(id)) {
		if ov.Cluster.IsOverlay(name) {
			continue
		}
		u := ov.Records.Unit(name)
		o := u.Observed.At(id)
		if ov.requires(u, u.Assigned.At(id).GetFile(), network) || ov.Machines.IsCurrent(id, o) && state.HoldsUnit(o) && ov.requires(u, o.File, network) {
			ov.waiting.Set(name, network, true)
			return true
		}
	}
	return false
}

// requires says whether a unit with this file requires another.
func (ov *overlays) requires(u *state.Unit, file string, other unit.Name) bool {
	if !ov.Files.Has(unit.Hash(file)) {
		return false
	}
	asks, _ := ov.Files.DemandsOf(u, unit.Hash(file), ov.Cluster.Unit(u.Name)) // a bad file requires nothing
	return slices.ContainsFunc(asks.Requires, func(name unit.Name) bool { return u.Name.Companion(name) == other })
}

// AwaitedOn says that a machine is still stopping one of a unit's networks, and would stop the unit
// with it.
func (ov *overlays) AwaitedOn(id registry.MachineID, name unit.Name) bool {
	for _, network := range ov.Cluster.Overlays(name) {
		if rec, there := ov.Records.Get(registry.AssignmentKey(id, network)); there && ov.Records.ReadAssignment(rec).Leaving() {
			ov.waiting.Set(network, name, true)
			return true
		}
	}
	return false
}
