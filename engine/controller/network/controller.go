package network

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/controller/network/subnet"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/hostroutes"
	"github.com/clusterd/clusterd/unit"
)

// Controller gives out the addresses of overlay networks. For each network that a change concerns,
// it reads the records, asks engine/controller/network/subnet what they should be, and writes the difference.
//
// After a restore, a network is stale until its record has the new epoch. Nothing is written until
// the machines have reported; then a stale network adopts what they hold. Only then does a
// machine's word get it a machine subnet, and only with the backup or a proof behind it.
// A network that no unit defines stays stale, so that machines keep
// it as they have it until a unit does.
//
// A machine that is lost before it reports may hold any block or piece. While one is awaited,
// machines get only what they hold, and a network that none holds stays stale.
type Controller struct {
	*state.State
	restore Restore
	members *members
	tunnels *tunnels
	ingress Ingress

	from      netip.Prefix // the cluster's range
	epoch     uint64
	epochs    map[unit.Network]uint64                      // of the networks' records
	subnetsOf map[registry.MachineID]map[unit.Network]bool // the networks in which a machine has a machine subnet
	given     subnet.Space                                 // blocks that are recorded, or are being written
	addresses *subnet.Space                                // of machines; nil until a network needs them
	routes    subnet.Space                                 // of machines; kept together with addresses
	fallbacks []netip.Prefix                               // none if another range was configured

	settled map[unit.Network]*settledNames // only while this engine leads
	renamed map[unit.Network]bool          // some of their settled names were opened again

	dirty map[unit.Network]bool
	tight map[unit.Network]bool // to be planned again when blocks or addresses change
	moved bool                  // they did, or a machine reported, since the last pass

	heard    bool                                // the machines have reported in this epoch, or are lost
	stale    map[unit.Network]bool               // recorded in an earlier epoch, or known only to machines
	adopting map[unit.Network]bool               // known only to machines at the moment when all were heard
	keptFor  map[unit.Network]registry.MachineID // it keeps names without members, which this machine may run

	awaited    []registry.MachineID        // they have not reported in this epoch, and may be running
	late       map[registry.MachineID]bool // they were awaited
	unrecorded map[unit.Network]bool       // not stale, but a machine holds a block that no network has
}

// Restore knows the machines that have not reported since a restore, and whose reports count.
type Restore interface {
	UnheardMachines() []registry.MachineID
	MayHold(registry.MachineID, unit.Network) bool
}

// Ingress knows the machines that need a machine subnet of a network without having a member.
type Ingress interface {
	MachinesOf(unit.Network) []registry.MachineID
}

// New returns the controller for a state that has no records yet. from is the cluster's range;
// zero: subnet.DefaultRange.
func New(s *state.State, from netip.Prefix, restore Restore, ingress Ingress) *Controller {
	ns := &Controller{
		State: s, restore: restore, ingress: ingress, tunnels: newTunnels(s.Records, s.Machines),
		from: cmp.Or(from, subnet.DefaultRange()), epochs: map[unit.Network]uint64{}, subnetsOf: map[registry.MachineID]map[unit.Network]bool{},
		settled: map[unit.Network]*settledNames{}, renamed: map[unit.Network]bool{}, dirty: map[unit.Network]bool{}, tight: map[unit.Network]bool{},
		stale: map[unit.Network]bool{}, adopting: map[unit.Network]bool{}, keptFor: map[unit.Network]registry.MachineID{},
		late: map[registry.MachineID]bool{}, unrecorded: map[unit.Network]bool{},
	}
	if ns.from == subnet.DefaultRange() {
		ns.fallbacks = subnet.FallbackRanges()
	}
	ns.members = newMembers(s.Records, s.Files, ns.dirty, ns.noteName)
	return ns
}

// Attach implements [controller.Controller].
func (ns *Controller) Attach(h *controller.Hooks) {
	h.Watch(registry.ClusterKey, ns.applyCluster)
	h.Watch(registry.NetworksPrefix, ns.apply)
	h.Watch(registry.TunnelsPrefix, ns.applyTunnel)
	h.UnitLoaded.Add(ns.members.note)
	h.UnitSynced.Add(ns.members.note)
	h.UnitAssigned.Add(ns.noteAssigned)
	h.MachineEvent.Add(ns.noteMachine)
	h.Resume.Add(ns.resume)
	h.Pause.Add(ns.pause)
	h.Followed.Add(ns.members.sync)
}

func (ns *Controller) restored() bool { return ns.epoch > 1 }

func (ns *Controller) applyCluster(string, registry.Event) {
	if epoch := ns.Identity.Epoch; epoch != ns.epoch {
		ns.epoch, ns.heard = epoch, epoch <= 1
		ns.resume()
	}
}

// resume has all networks planned again: the last leader may have gone in the middle of one.
func (ns *Controller) resume() {
	for n := range ns.epochs {
		ns.mark(n)
	}
	for n := range ns.tunnels.listing {
		ns.mark(n)
	}
	for n := range ns.members.overlays {
		ns.mark(n)
	}
}

// pause is the end of a term.
func (ns *Controller) pause() { clear(ns.settled) }

// mark has a network planned again.
func (ns *Controller) mark(n unit.Network) {
	epoch, recorded := ns.epochs[n]
	state.SetMember(ns.stale, n, ns.restored() && epoch != ns.epoch && (recorded || ns.tunnels.listing[n] != nil))
	if !ns.stale[n] {
		delete(ns.adopting, n)
	}
	_, defined := ns.members.overlays[n]
	if recorded || defined || ns.stale[n] {
		ns.dirty[n] = true
	}
}

// apply takes a record below registry.NetworksPrefix.
func (ns *Controller) apply(rest string, e registry.Event) {
	n, id, name, ok := registry.CutNetworkKey(rest)
	switch {
	case !ok:
		return
	case id != "" && e.Deleted:
		state.DeleteInner(ns.subnetsOf, id, n)
	case id != "":
		state.SetInner(ns.subnetsOf, id, n, true)
	case name != "":
		ns.noteName(n, name)
		return
	default:
		rec := state.ReadEvent[registry.Network](ns.Records, e)
		if ns.epochs[n] = rec.GetEpoch(); e.Deleted {
			delete(ns.epochs, n)
		}
		ns.heard = ns.heard || rec.GetEpoch() == ns.epoch // a leader has waited
		ns.moved = ns.given.Set(string(n), subnet.ReadPrefixes(rec.GetBlocks())...) || ns.moved || len(ns.stale) > 0
	}
	ns.mark(n)
	ns.dirty[n] = true
}

// applyTunnel takes a record below registry.TunnelsPrefix.
func (ns *Controller) applyTunnel(rest string, e registry.Event) {
	id := registry.MachineID(rest)
	before := ns.tunnels.get(id).networks
	wasStale := len(ns.stale) > 0
	ns.tunnels.apply(id, e)
	for n := range before {
		ns.mark(n)
	}
	ns.markMachine(id)
	ns.moved = ns.moved || wasStale || len(ns.stale)+len(ns.unrecorded) > 0
}

// noteMachine is called when a machine's record has changed, or it came or went.
func (ns *Controller) noteMachine(m *state.Machine, _ registry.Event, _ time.Time) {
	if ns.tunnels.of[m.ID] != nil {
		ns.tunnels.doubted[m.ID] = true
	}
	ns.markMachine(m.ID)
	if ns.addresses != nil && ns.routes.Set(string(m.ID), hostroutes.Of(m.Record)...) {
		ns.resume() // any network may overlap a new route, or have room to avoid an old one
	}
	if ns.addresses != nil && ns.addresses.Set(string(m.ID), addressOf(m)...) {
		ns.moved = true
		for _, address := range addressOf(m) {
			if n, _ := ns.given.Overlap(address, ""); n != "" {
				ns.mark(unit.Network(n))
			}
		}
	}
}

func (ns *Controller) markMachine(id registry.MachineID) {
	for n := range ns.subnetsOf[id] {
		ns.mark(n)
	}
	for n := range ns.tunnels.get(id).networks {
		ns.mark(n)
	}
}

// noteAssigned is called for a new assignment with which the unit is not synced again.
func (ns *Controller) noteAssigned(name unit.Name) {
	if n, ok := name.Network(); ok {
		ns.mark(n)
	}
}

func addressOf(m *state.Machine) []netip.Prefix {
	if a, err := netip.ParseAddr(m.Record.GetAddress()); err == nil && a.Is4() {
		return []netip.Prefix{netip.PrefixFrom(a, 32)}
	}
	return nil
}

// Decide returns what has to be written about networks. The units have been synced, and none has
// been placed since, so the assignments that it goes by are in the registry.
func (ns *Controller) Decide(time.Time) []state.Change {
	ns.members.sync()
	changes := ns.tunnels.collect(ns.epoch)
	if !ns.haveHeard() {
		return changes
	}
	ns.findAwaited()
	for n, id := range ns.keptFor {
		if !ns.mayRunUnknown(id) {
			ns.dirty[n] = true
		}
	}
	if ns.moved {
		maps.Copy(ns.dirty, ns.tight)
		maps.Copy(ns.dirty, ns.stale)
	}
	if ns.moved = false; len(ns.dirty)+len(ns.renamed) == 0 {
		return changes
	}
	cluster := ns.others()
	maps.Copy(ns.renamed, ns.dirty)
	for _, n := range state.SortedKeys(ns.renamed) {
		changes = append(changes, ns.plan(cluster, n)...)
	}
	clear(ns.dirty)
	clear(ns.renamed)
	return changes
}

// haveHeard says whether the wait for machines after a restore is over. It is not begun again for
// a machine that falls silent later.
func (ns *Controller) haveHeard() bool {
	if ns.heard {
		return true
	}
	for _, id := range ns.restore.UnheardMachines() {
		if m := ns.Machines.ByID[id]; m != nil && m.Known.State == placement.Held {
			return false
		}
	}
	ns.heard, ns.adopting = true, maps.Clone(ns.stale)
	return true
}

// others is what a network's plan has to know of the others.
func (ns *Controller) others() subnet.Cluster {
	if ns.addresses == nil {
		ns.addresses = &subnet.Space{}
		for id, m := range ns.Machines.ByID {
			ns.addresses.Set(string(id), addressOf(m)...)
			ns.routes.Set(string(id), hostroutes.Of(m.Record)...)
		}
	}
	return subnet.Cluster{
		Range: ns.from, Given: &ns.given, Held: ns.heldBlocks(), Machines: ns.addresses, Hostname: ns.hostname,
		Restored: ns.restored(), Awaited: ns.awaitedText(), Routes: ns.routes, Fallbacks: ns.fallbacks,
	}
}

func (ns *Controller) hostname(id registry.MachineID) string {
	if m := ns.Machines.ByID[id]; m != nil {
		return m.Name()
	}
	return id.Short()
}

// plan returns the changes of one network's records. It leaves out the settled names, and the
// machines if only names have changed. Such a plan holds as long as the Network record stays as it
// is; otherwise the whole network is planned.
func (ns *Controller) plan(cluster subnet.Cluster, n unit.Network) []state.Change {
	stored, settled := readNetworkRecord(ns.Records, n), ns.settled[n]
	whole := settled == nil || settled.record != stored.modified || ns.stale[n]
	withMachines := whole || ns.dirty[n] || ns.tight[n]
	delete(ns.settled, n)
	delete(ns.tight, n)
	delete(ns.keptFor, n)
	if stored.rec == nil && stored.modified != 0 || ns.members.unknown[n] {
		return nil
	}
	want := subnet.Demand{Name: n}
	if overlay, defined := ns.members.overlays[n]; defined {
		want.Overlay = &overlay
	}
	if withMachines {
		stored.readSubnets(ns.Records)
		want.Machines, want.Registered = ns.machinesOf(stored), ns.Cluster.Registered()
	}
	if whole {
		stored.readAddresses(ns.Records)
		settled, want.Names = newSettledNames(stored.modified), ns.members.namesOn(n, maps.Keys(ns.members.names[n]))
	} else {
		for name := range settled.open {
			stored.readAddress(ns.Records, name)
		}
		want.Names, want.Taken = ns.members.namesOn(n, maps.Keys(settled.open)), settled.taken
	}
	// What was reserved for a write that has failed must not be in the network's own way.
	ns.moved = ns.given.Set(string(n), stored.Blocks...) || ns.moved
	next, ok := ns.planFor(cluster, stored, want)
	if !ok {
		return nil
	}
	if want.Overlay != nil && !ns.stale[n] && len(next.kept) == 0 && proto.Equal(next.record(), stored.rec) {
		settled.settle(next, want.Names)
		ns.settled[n] = settled
	} else if !whole {
		return ns.plan(cluster, n)
	}
	// Blocks that it gives up stay reserved until that is seen in the registry.
	blocks := slices.DeleteFunc(slices.Clone(next.Blocks), func(b netip.Prefix) bool { return slices.Contains(stored.Blocks, b) })
	ns.moved = ns.given.Set(string(n), slices.Concat(stored.Blocks, blocks)...) || ns.moved
	state.SetMember(ns.tight, n, next.Tight())
	return next.changes()
}

// planFor returns what a network's records should be; false: another network has to be adopted first.
func (ns *Controller) planFor(cluster subnet.Cluster, stored storedNetwork, want subnet.Demand) (networkPlan, bool) {
	n, has, claimed := stored.name, stored.Network, false
	if ns.stale[n] {
		claims, ok := ns.tunnels.claims(n, ns.epoch), false
		maps.DeleteFunc(claims, func(id registry.MachineID, _ subnet.Claim) bool { return !ns.restore.MayHold(id, n) })
		if has, ok = cluster.Adopt(n, has, claims, func(other unit.Network) bool { return ns.stale[other] }); !ok {
			return networkPlan{}, false
		}
		claimed = len(claims) > 0
	}
	next := networkPlan{stored: stored, tunnels: ns.tunnels, kept: ns.keepNames(stored, has, want), epoch: stored.rec.GetEpoch(), internal: stored.rec.GetInternal()}
	if cluster.Awaited != "" && want.Overlay != nil && !claimed && (ns.stale[n] || len(has.Blocks) == 0) {
		next.Network = has
		next.Problem, next.Full = cluster.Awaited, ""
		next.Shortage = registry.Shortage_SHORTAGE_UNSPECIFIED
		return next, true
	}
	next.Network = cluster.Plan(has, want)
	if want.Overlay != nil {
		next.epoch, next.internal, next.adopts = ns.epoch, want.Overlay.Internal, claimed
	}
	return next, true
}

// MachinesOf returns the machines that have a part in a network.
func (ns *Controller) machinesOf(stored storedNetwork) map[registry.MachineID]subnet.Machine {
	n, all := stored.name, map[registry.MachineID]subnet.Machine{}
	var assigned state.PerMachine[state.Assignment]
	var guests []registry.MachineID
	if _, defined := ns.members.overlays[n]; defined {
		assigned, guests = ns.Records.Unit(n.Service()).Assigned, ns.ingress.MachinesOf(n)
	}
	believed := ns.stale[n] && (stored.rec != nil || ns.adopting[n])
	ids := slices.AppendSeq(slices.Collect(maps.Keys(stored.MachineSubnets)), maps.Keys(ns.tunnels.listing[n]))
	for id := range assigned.All() {
		ids = append(ids, id)
	}
	for _, id := range append(ids, guests...) {
		if ns.tunnels.removed(id, ns.epoch) {
			continue
		}
		a, isAssigned := assigned.Get(id)
		_, recorded := stored.MachineSubnets[id]
		t, m := ns.tunnels.get(id), ns.Machines.ByID[id]
		held := t.networks[n]
		mayUse := held.claim.MachineSubnet.IsValid() || t.unreadable || m == nil || !m.Living
		_, guest := slices.BinarySearch(guests, id)
		late := ns.late[id] && t.epoch == ns.epoch && ns.restore.MayHold(id, n)
		adopted := believed || late && ns.stale[n]
		all[id] = subnet.Machine{
			Wants: a.Live() && !a.ForIngress, Guest: guest, Keeps: recorded && isAssigned || (recorded || adopted) && mayUse, Late: late,
			Refuses: held.refuses && !held.claim.MachineSubnet.IsValid(), Holds: held.claim,
		}
	}
	return all
}

// keepNames adds to the names in want those that came from before a restore and have no member, and
// returns them. Their units may run unclaimed, and are to find their addresses once they are adopted.
func (ns *Controller) keepNames(stored storedNetwork, has subnet.Network, want subnet.Demand) map[string]bool {
	kept := map[string]bool{}
	for name := range has.Addresses {
		if !want.Names[name] && (ns.stale[want.Name] || stored.kept[name]) {
			kept[name] = true
		}
	}
	if len(kept) == 0 {
		return nil
	}
	for _, id := range slices.Concat(ns.awaited, state.SortedKeys(want.Machines)) {
		if m := want.Machines[id]; (m.Keeps || m.Holds.MachineSubnet.IsValid() || slices.Contains(ns.awaited, id)) && ns.mayRunUnknown(id) {
			ns.keptFor[want.Name] = id
			maps.Copy(want.Names, kept)
			return kept
		}
	}
	return nil
}

// mayRunUnknown says whether a machine may run units that are not assigned to it.
func (ns *Controller) mayRunUnknown(id registry.MachineID) bool {
	m := ns.Machines.ByID[id]
	return m == nil || !m.Living || len(m.Strays) > 0
}
