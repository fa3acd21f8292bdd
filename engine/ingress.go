package engine

import (
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/rollout"
	"github.com/clusterd/clusterd/engine/subnet"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// ingress puts the ingress machines on the overlay networks that have a member with Route=.
//
// A machine without members is a guest of such a network. Members' machines get the network's unit
// and then a slice. A guest gets a spare slice first, so it never has a unit that can't start.
type ingress struct {
	*overlays

	rec    *registry.Ingress         // nil: it is not enabled
	of     map[unit.Name][]unit.Name // the networks' units that each routed unit requires
	routed map[unit.Name]int         // how many routed units require a network's unit
}

func newIngress(ov *overlays) *ingress {
	return &ingress{overlays: ov, of: map[unit.Name][]unit.Name{}, routed: map[unit.Name]int{}}
}

// apply takes the ingress's record. One that can't be read leaves things as they were.
func (in *ingress) apply(e registry.Event) {
	rec := readEvent[registry.Ingress](in.records, e)
	if rec == nil && !e.Deleted {
		return
	}
	for id := range in.machines.byID {
		in.machines.unsettled[id] = true
	}
	if (rec == nil) != (in.rec == nil) {
		for name := range in.cluster.AllOverlays() {
			in.queue.mark(in.cluster.Requiring(name)...)
		}
	}
	in.rec = rec
}

func (in *ingress) selects(m *machineEntry) bool {
	return in.rec != nil && in.rec.Selects(m.id, m.rec, registry.EffectiveMetadata(m.rec, m.settings))
}

// note is called for each unit that is loaded or synced. is describes it for placement.
func (in *ingress) note(u *unitEntry, is placement.Unit) {
	if in.rec == nil && len(in.of) == 0 {
		return
	}
	before, now := in.of[u.name], in.networksOf(u, is)
	in.count(now, 1)
	in.count(before, -1)
	if delete(in.of, u.name); len(now) > 0 {
		in.of[u.name] = now
	}
}

func (in *ingress) count(networks []unit.Name, by int) {
	for _, name := range networks {
		was := in.routed[name]
		if in.routed[name] += by; was+by == 0 {
			delete(in.routed, name)
		}
		if (was == 0 || was+by == 0) && in.cluster.IsOverlay(name) {
			in.queue.resync[name] = true
		}
	}
}

// networksOf returns the networks on which the proxy may have to reach a unit. A copy that is
// leaving still finishes its requests, and the version before a rollout keeps its routes.
func (in *ingress) networksOf(u *unitEntry, is placement.Unit) (networks []unit.Name) {
	if in.rec == nil || is.Overlay || len(is.Requires) == 0 && !in.mayHaveBeenMember(u) {
		return nil
	}
	files := make([]string, 0, fewFiles)
	if is.Wanted && !u.finished() {
		if files = append(files, u.rec.GetFile()); rollout.PhaseOf(u.rec) == rollout.Forward {
			files = append(files, u.rec.GetRollout().GetBefore().GetFile())
		}
	}
	for _, id := range u.machines() {
		if m := in.machines.byID[id]; m == nil || m.known.State == placement.Lost {
			continue
		}
		if o := u.observed.at(id); in.machines.isCurrent(id, o) && holdsUnit(o) {
			files = append(files, o.File)
		}
		files = append(files, u.assigned.at(id).GetFile())
	}
	slices.Sort(files)
	routed := false
	for _, file := range slices.Compact(files) {
		if !in.files.has(unit.Hash(file)) {
			continue
		}
		asks, _ := in.files.demandsOf(u, unit.Hash(file), is) // a bad file asks nothing
		routed = routed || len(asks.options.Routing().Routes) > 0
		for _, name := range asks.requires {
			if _, ok := u.name.Companion(name).Network(); ok {
				networks = append(networks, u.name.Companion(name))
			}
		}
	}
	if !routed {
		return nil
	}
	return networks
}

func (in *ingress) mayHaveBeenMember(u *unitEntry) bool {
	return in.of[u.name] != nil || in.files.anyNetworks && slices.ContainsFunc(u.appendFiles(make([]unit.Hash, 0, fewFiles)), in.files.mentionsNetwork)
}

// wake has the routed networks decided again, after a machine has changed.
func (in *ingress) wake() {
	for name := range in.routed {
		in.wakeNetwork(name)
	}
}

func (in *ingress) wakeNetwork(name unit.Name) {
	if in.routed[name] > 0 && in.cluster.IsOverlay(name) {
		in.queue.mark(name)
	}
}

// applyNetwork takes a record below registry.NetworksPrefix.
func (in *ingress) applyNetwork(rest string) {
	if n, _, name, ok := registry.CutNetworkKey(rest); ok && name == "" {
		in.wakeNetwork(n.Service())
	}
}

// machinesOf returns the ingress machines that are to be on a network if they have a slice, sorted.
func (in *ingress) machinesOf(n unit.Network) (ids []registry.MachineID) {
	if in.routed[n.Service()] == 0 || in.holdsOldAddresses(n) {
		return nil
	}
	limits, crowded := in.cluster.Network(n), false
	for id, m := range in.machines.byID {
		if m.known.ID == "" {
			continue
		}
		crowded = crowded || !limits.Slices[id]
		there := m.known.State == placement.Ready || m.known.State == placement.Held && limits.Slices[id]
		if m.known.Ingress && m.known.Overlays && there && limits.Refused[id] == "" {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	if noSlice, noAddress := subnet.Lacks(limits.Full); noSlice && crowded || noAddress {
		if i := in.yielding(n, ids); i >= 0 {
			ids = slices.Delete(ids, i, i+1)
		}
	}
	return ids
}

// holdsOldAddresses says that a network waits to get other addresses, and no member is in the way.
func (in *ingress) holdsOldAddresses(n unit.Network) bool {
	return !in.cluster.HasMembers(n.Service()) && readNetworkRecord(in.records, n).rec.GetNote() != ""
}

// yielding returns the index of the guest that gives up its slice in a full network; -1: none can.
func (in *ingress) yielding(n unit.Network, ids []registry.MachineID) int {
	has := in.cluster.Network(n).Slices
	return slices.IndexFunc(ids, func(id registry.MachineID) bool {
		return has[id] && in.machines.byID[id].known.State == placement.Ready && !in.cluster.HasMember(n.Service(), id)
	})
}

// joined returns the ingress machines that are to have a network's unit.
func (in *ingress) joined(name unit.Name) []registry.MachineID {
	n, _ := name.Network()
	has := in.cluster.Network(n).Slices
	return slices.DeleteFunc(in.machinesOf(n), func(id registry.MachineID) bool { return !has[id] })
}

// awaitsSlice says that a machine is to have a network's unit, but the registry lacks its slice.
func (in *ingress) awaitsSlice(id registry.MachineID, name unit.Name) bool {
	n, _ := name.Network()
	return !in.cluster.Network(n).Slices[id] && slices.Contains(in.machinesOf(n), id)
}

// isGuest says whether u is a network's unit that a machine has only for the ingress.
func (in *ingress) isGuest(u *unitEntry, id registry.MachineID) bool {
	if !in.cluster.IsOverlay(u.name) || in.cluster.HasMember(u.name, id) {
		return false
	}
	m := in.machines.byID[id]
	return u.assigned.at(id).GetForIngress() || m != nil && m.known.Ingress && !in.neededOn(id, u.name)
}
