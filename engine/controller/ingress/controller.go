package ingress

import (
	"slices"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Controller puts the ingress machines on the overlay networks that have a member with Route=.
//
// A machine without members is a guest of such a network. Members' machines get the network's unit
// and then a slice. A guest gets a spare slice first, so it never has a unit that can't start.
type Controller struct {
	*state.State
	overlays Overlays

	rec    *registry.Ingress         // nil: it is not enabled
	of     map[unit.Name][]unit.Name // the networks' units that each routed unit requires
	routed map[unit.Name]int         // how many routed units require a network's unit
}

// Overlays knows whether a machine may still run a member of a network.
type Overlays interface {
	NeededOn(id registry.MachineID, network unit.Name) bool
}

// New returns the controller for a state that has no records yet.
func New(s *state.State, overlays Overlays) *Controller {
	return &Controller{State: s, overlays: overlays, of: map[unit.Name][]unit.Name{}, routed: map[unit.Name]int{}}
}

// Attach implements [controller.Controller].
func (in *Controller) Attach(h *controller.Hooks) {
	h.Watch(registry.IngressKey, in.apply)
	h.Watch(registry.NetworksPrefix, in.applyNetwork)
	h.Watch(registry.KeptAccessRulesKey, in.applyKeptGuards)
	h.UnitLoaded.Add(in.note)
	h.UnitSynced.Add(in.note)
	h.DescribeMachine.Add(in.describe)
	h.MachineChanged.Add(in.wake)
}

// apply takes the ingress's record. One that can't be read leaves things as they were.
func (in *Controller) apply(rest string, e registry.Event) {
	if rest != "" { // another key that begins alike
		return
	}
	rec := state.ReadEvent[registry.Ingress](in.Records, e)
	if rec == nil && !e.Deleted {
		return
	}
	for id := range in.Machines.ByID {
		in.Machines.Unsettled[id] = true
	}
	if (rec == nil) != (in.rec == nil) {
		for name := range in.Cluster.AllOverlays() {
			in.Queue.Mark(in.Cluster.Requiring(name)...)
		}
	}
	in.rec = rec
}

// applyKeptGuards has all units decided again, since a dropped guard no longer closes its port. That is rare.
func (in *Controller) applyKeptGuards(string, registry.Event) { in.Queue.Sweep = registry.UnitsPrefix }

// describe tells placement whether a machine is an ingress machine.
func (in *Controller) describe(m *state.Machine, to *placement.Machine) {
	to.ProxyPorts = in.rec.Ports()
	switch {
	case in.rec == nil:
	case m.Record == nil || m.Unreadable:
		to.Ingress = m.Known.Ingress
	default:
		to.Ingress = in.rec.Selects(m.ID, m.Record, registry.EffectiveMetadata(m.Record, m.Settings))
	}
}

// note is called for each unit that is loaded or synced. is describes it for placement.
func (in *Controller) note(u *state.Unit, is *placement.Unit) {
	if in.rec == nil && len(in.of) == 0 {
		return
	}
	before, now := in.of[u.Name], in.networksOf(u, *is)
	in.count(now, 1)
	in.count(before, -1)
	if delete(in.of, u.Name); len(now) > 0 {
		in.of[u.Name] = now
	}
}

func (in *Controller) count(networks []unit.Name, by int) {
	for _, name := range networks {
		was := in.routed[name]
		if in.routed[name] += by; was+by == 0 {
			delete(in.routed, name)
		}
		if (was == 0 || was+by == 0) && in.Cluster.IsOverlay(name) {
			in.Queue.Resync[name] = true
		}
	}
}

// networksOf returns the networks on which the proxy may have to reach a unit. A copy that is
// leaving still finishes its requests, and the version before a rollout keeps its routes.
func (in *Controller) networksOf(u *state.Unit, is placement.Unit) (networks []unit.Name) {
	if in.rec == nil || is.Overlay || len(is.Requires) == 0 && !in.mayHaveBeenMember(u) {
		return nil
	}
	files := make([]string, 0, state.FewFiles)
	if is.Wanted && !u.Finished() {
		if files = append(files, u.Record.GetFile()); rolling.PhaseOf(u.Record) == rolling.Forward {
			files = append(files, u.Record.GetRollout().GetBefore().GetFile())
		}
	}
	for _, id := range u.Machines() {
		if m := in.Machines.ByID[id]; m == nil || m.Known.State == placement.Lost {
			continue
		}
		if o := u.Observed.At(id); in.Machines.IsCurrent(id, o) && state.HoldsUnit(o) {
			files = append(files, o.File)
		}
		files = append(files, u.Assigned.At(id).GetFile())
	}
	slices.Sort(files)
	routed := false
	for _, file := range slices.Compact(files) {
		if !in.Files.Has(unit.Hash(file)) {
			continue
		}
		asks, _ := in.Files.DemandsOf(u, unit.Hash(file), is) // a bad file asks nothing
		routed = routed || asks.Options.Routing().Serves()
		for _, name := range asks.Requires {
			if _, ok := u.Name.Companion(name).Network(); ok {
				networks = append(networks, u.Name.Companion(name))
			}
		}
	}
	if !routed {
		return nil
	}
	return networks
}

func (in *Controller) mayHaveBeenMember(u *state.Unit) bool {
	return in.of[u.Name] != nil || in.Files.AnyNetworks && slices.ContainsFunc(u.AppendFiles(make([]unit.Hash, 0, state.FewFiles)), in.Files.MentionsNetwork)
}

// wake has the routed networks decided again, after a machine has changed.
func (in *Controller) wake() {
	for name := range in.routed {
		in.wakeNetwork(name)
	}
}

func (in *Controller) wakeNetwork(name unit.Name) {
	if in.routed[name] > 0 && in.Cluster.IsOverlay(name) {
		in.Queue.Mark(name)
	}
}

// applyNetwork takes a record below registry.NetworksPrefix.
func (in *Controller) applyNetwork(rest string, _ registry.Event) {
	if n, _, name, ok := registry.CutNetworkKey(rest); ok && name == "" {
		in.wakeNetwork(n.Service())
	}
}

// MachinesOf returns the ingress machines that are to be on a network if they have a slice, sorted.
func (in *Controller) MachinesOf(n unit.Network) (ids []registry.MachineID) {
	if in.routed[n.Service()] == 0 || in.holdsOldAddresses(n) {
		return nil
	}
	limits, crowded := in.Cluster.Network(n), false
	for id, m := range in.Machines.ByID {
		if m.Known.ID == "" {
			continue
		}
		crowded = crowded || !limits.MachineSubnets[id]
		there := m.Known.State == placement.Ready || m.Known.State == placement.Held && limits.MachineSubnets[id]
		if m.Known.Ingress && there && limits.Refused[id] == "" {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	noSlice := limits.Lacks == registry.Shortage_SHORTAGE_SLICES
	if noSlice && crowded || limits.Lacks == registry.Shortage_SHORTAGE_ADDRESSES {
		if i := in.yielding(n, ids); i >= 0 {
			ids = slices.Delete(ids, i, i+1)
		}
	}
	return ids
}

// holdsOldAddresses says that a network waits to get other addresses, and no member is in the way.
func (in *Controller) holdsOldAddresses(n unit.Network) bool {
	if in.Cluster.HasMembers(n.Service()) {
		return false
	}
	rec, ok := in.Records.Get(registry.NetworkKey(n))
	return ok && state.Read[registry.Network](in.Records, rec).GetNote() != ""
}

// yielding returns the index of the guest that gives up its slice in a full network; -1: none can.
func (in *Controller) yielding(n unit.Network, ids []registry.MachineID) int {
	has := in.Cluster.Network(n).MachineSubnets
	return slices.IndexFunc(ids, func(id registry.MachineID) bool {
		return has[id] && in.Machines.ByID[id].Known.State == placement.Ready && !in.Cluster.HasMember(n.Service(), id)
	})
}

// Joined returns the ingress machines that are to have a network's unit.
func (in *Controller) Joined(name unit.Name) []registry.MachineID {
	n, _ := name.Network()
	has := in.Cluster.Network(n).MachineSubnets
	return slices.DeleteFunc(in.MachinesOf(n), func(id registry.MachineID) bool { return !has[id] })
}

// AwaitsSubnet says that a machine is to have a network's unit, but the registry lacks its slice.
func (in *Controller) AwaitsSubnet(id registry.MachineID, name unit.Name) bool {
	n, _ := name.Network()
	return !in.Cluster.Network(n).MachineSubnets[id] && slices.Contains(in.MachinesOf(n), id)
}

// IsGuest says whether u is a network's unit that a machine has only for the ingress.
func (in *Controller) IsGuest(u *state.Unit, id registry.MachineID) bool {
	if !in.Cluster.IsOverlay(u.Name) || in.Cluster.HasMember(u.Name, id) {
		return false
	}
	m := in.Machines.ByID[id]
	return u.Assigned.At(id).GetForIngress() || m != nil && m.Known.Ingress && !in.overlays.NeededOn(id, u.Name)
}
