package address

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Controller holds a unit's assignment back while another copy of it, or another unit, may have one
// of its floating addresses. A machine that is lost counts only as far as Fencing= says.
type Controller struct {
	*state.State

	users  map[netip.Addr]map[unit.Name]bool // the units that want an address, or may have it
	byUnit map[unit.Name][]netip.Addr
}

// New returns the controller for a state that has no records yet.
func New(s *state.State) *Controller {
	return &Controller{
		State: s,
		users: map[netip.Addr]map[unit.Name]bool{}, byUnit: map[unit.Name][]netip.Addr{},
	}
}

// Attach implements [controller.Controller].
func (as *Controller) Attach(h *controller.Hooks) {
	h.NeedsSync.Add(as.mayHaveAddress)
	h.UnitSynced.Add(as.note)
}

// mayHaveAddress also looks at a unit's earlier files, since a machine may still run one of them.
func (as *Controller) mayHaveAddress(u *state.Unit, is *placement.Unit) bool {
	if !as.Files.AnyFloats {
		return false
	}
	hadAddress := func(h unit.Hash) bool {
		return string(h) != u.Record.GetFile() && len(as.inFile(u.Name, "", string(h))) > 0
	}
	return len(is.Options.Addresses()) > 0 || slices.ContainsFunc(u.AppendFiles(nil), hadAddress)
}

// holding is an address that a unit may have on a machine.
type holding struct {
	address netip.Addr
	unit    unit.Name
	machine registry.MachineID // empty: the unit only wants it
	fencing unit.Fencing
}

// holdings reads the files that machines were told to run, and those that they report.
func (as *Controller) holdings(u *state.Unit) (all []holding) {
	for _, id := range u.Machines() {
		a, o := u.Assigned.At(id), u.Observed.At(id)
		if a.Leaving() && o.GetGone() && o.Generation >= a.Generation {
			continue
		}
		if isLeftOver(u, id) && (o.Active == "inactive" || o.Active == "failed") {
			continue // nobody removes it, so the wait would never end
		}
		all = append(all, as.inFile(u.Name, id, a.GetFile())...)
		if o.Observed != nil && o.File != a.GetFile() && state.HoldsUnit(o) {
			all = append(all, as.inFile(u.Name, id, o.File)...)
		}
	}
	return all
}

// isLeftOver reports whether a machine has a copy of a unit without a record. The engine leaves it alone.
func isLeftOver(u *state.Unit, id registry.MachineID) bool {
	return u.Modified == 0 && u.Assigned.At(id).Modified == 0 && u.Observed.At(id).GetUnclaimed()
}

func (as *Controller) inFile(name unit.Name, id registry.MachineID, file string) (all []holding) {
	if f := as.Files.ByHash[unit.Hash(file)]; f == nil || !f.Floats {
		return nil
	}
	f, err := unit.Parse(string(name), as.Records.Text(unit.Hash(file)))
	if err != nil {
		return nil // no machine has started it
	}
	options, _ := f.Options(name) // the same
	for _, address := range options.Addresses() {
		all = append(all, holding{address.Addr(), name, id, options.Fencing})
	}
	return all
}

func wantedAddresses(is *placement.Unit) (all []netip.Addr) {
	for _, address := range is.Options.Addresses() {
		if is.Wanted {
			all = append(all, address.Addr())
		}
	}
	return all
}

// note takes a unit that was synced, and marks the units that may have waited for it.
func (as *Controller) note(u *state.Unit, is *placement.Unit) {
	if !as.Files.AnyFloats {
		return
	}
	for _, address := range as.byUnit[u.Name] {
		as.Queue.MarkAll(maps.Keys(as.users[address]))
		if delete(as.users[address], u.Name); len(as.users[address]) == 0 {
			delete(as.users, address)
		}
	}
	now := wantedAddresses(is)
	for _, h := range as.holdings(u) {
		now = append(now, h.address)
	}
	for _, address := range now {
		state.SetInner(as.users, address, u.Name, true)
	}
	if as.byUnit[u.Name] = now; len(now) == 0 {
		delete(as.byUnit, u.Name)
	}
}

// Awaits says that a unit can't get its addresses on its machine yet.
func (as *Controller) Awaits(u *state.Unit, d placement.Decision) bool {
	return as.awaited(u, d) != nil
}

// awaited returns what keeps a unit from getting its addresses on its machine; nil: nothing.
func (as *Controller) awaited(u *state.Unit, d placement.Decision) *holding {
	if len(as.byUnit[u.Name]) == 0 || len(d.On) != 1 {
		return nil
	}
	is, to := as.Cluster.Unit(u.Name), d.On[0]
	for _, address := range wantedAddresses(&is) {
		if a := u.Assigned.At(to); a.Live() && slices.ContainsFunc(as.inFile(u.Name, to, a.File), func(h holding) bool { return h.address == address }) {
			continue
		}
		for _, name := range state.SortedKeys(as.users[address]) {
			other := as.Records.Unit(name)
			for _, h := range as.holdings(other) {
				if h.address == address && (name != u.Name || h.machine != to) && as.Machines.MayRun(h.machine, h.unit, h.fencing) {
					return &h
				}
			}
		}
		if first := as.firstToWant(address); first != u.Name {
			return &holding{address: address, unit: first}
		}
	}
	return nil
}

// firstToWant decides between units that want one address, so that they don't both get it in one
// pass. It is the one that has it, or else the oldest.
func (as *Controller) firstToWant(address netip.Addr) unit.Name {
	var all []*state.Unit
	for _, name := range state.SortedKeys(as.users[address]) {
		if is := as.Cluster.Unit(name); slices.Contains(wantedAddresses(&is), address) {
			u := as.Records.Unit(name)
			if slices.ContainsFunc(as.holdings(u), func(h holding) bool { return h.address == address && as.Machines.MayRun(h.machine, h.unit, h.fencing) }) {
				return name
			}
			all = append(all, u)
		}
	}
	if len(all) == 0 {
		return ""
	}
	return slices.MinFunc(all, func(a, b *state.Unit) int { return cmp.Compare(a.Created, b.Created) }).Name
}

// TakenText says why a unit waits for an address; empty if it doesn't, or only for a stop that is
// under way.
func (as *Controller) TakenText(u *state.Unit, d placement.Decision) string {
	h := as.awaited(u, d)
	if h == nil || h.unit == u.Name {
		return ""
	}
	if is := as.Cluster.Unit(h.unit); slices.Contains(wantedAddresses(&is), h.address) {
		return fmt.Sprintf("its address %s belongs to %s; choose another Address=, or unload that unit", h.address, h.unit)
	}
	if m := as.Machines.ByID[h.machine]; m != nil && m.Known.State != placement.Ready {
		return fmt.Sprintf("%s %s, and %s may still have the address %s there; once that machine is off, confirm it: clusterctl machine confirm-dead %[1]s",
			m.Name(), m.Known.Why, h.unit, h.address)
	}
	if isLeftOver(as.Records.Unit(h.unit), h.machine) {
		return fmt.Sprintf("its address %s belongs to %s, which runs unclaimed; to stop that unit: clusterctl adopt %[2]s, then clusterctl destroy %[2]s", h.address, h.unit)
	}
	return ""
}
