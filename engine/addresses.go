package engine

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// addresses holds a unit's assignment back while another copy of it, or another unit, may have one
// of its floating addresses. A machine that is lost counts only as far as Fencing= says.
type addresses struct {
	cluster  *placement.Cluster
	records  *records
	queue    *queue
	machines *machines
	files    *files

	users  map[netip.Addr]map[unit.Name]bool // the units that want an address, or may have it
	byUnit map[unit.Name][]netip.Addr
}

func newAddresses(cluster *placement.Cluster, records *records, queue *queue, machines *machines, files *files) *addresses {
	return &addresses{
		cluster: cluster, records: records, queue: queue, machines: machines, files: files,
		users: map[netip.Addr]map[unit.Name]bool{}, byUnit: map[unit.Name][]netip.Addr{},
	}
}

func ownAddresses(texts []string) (all []netip.Prefix) {
	for _, text := range texts {
		if p, err := netip.ParsePrefix(text); err == nil {
			all = append(all, p)
		}
	}
	return all
}

// holding is an address that a unit may have on a machine.
type holding struct {
	address netip.Addr
	unit    unit.Name
	machine registry.MachineID // empty: the unit only wants it
	fencing unit.Fencing
}

// holdings reads the files that machines were told to run, and those that they report.
func (as *addresses) holdings(u *unitEntry) (all []holding) {
	for _, id := range u.machines() {
		a, o := u.assigned.at(id), u.observed.at(id)
		if a.leaving() && o.GetGone() && o.Generation >= a.Generation {
			continue
		}
		if isLeftOver(u, id) && (o.Active == "inactive" || o.Active == "failed") {
			continue // nobody removes it, so the wait would never end
		}
		all = append(all, as.inFile(u.name, id, a.GetFile())...)
		if o.Observed != nil && o.File != a.GetFile() && holdsUnit(o) {
			all = append(all, as.inFile(u.name, id, o.File)...)
		}
	}
	return all
}

// isLeftOver reports whether a machine has a copy of a unit without a record. The engine leaves it alone.
func isLeftOver(u *unitEntry, id registry.MachineID) bool {
	return u.modified == 0 && u.assigned.at(id).modified == 0 && u.observed.at(id).GetUnclaimed()
}

func (as *addresses) inFile(name unit.Name, id registry.MachineID, file string) (all []holding) {
	if f := as.files.byHash[unit.Hash(file)]; f == nil || !f.floats {
		return nil
	}
	f, err := unit.Parse(string(name), as.records.text(unit.Hash(file)))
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
func (as *addresses) note(u *unitEntry, is *placement.Unit) {
	if !as.files.anyFloats {
		return
	}
	for _, address := range as.byUnit[u.name] {
		as.queue.markAll(maps.Keys(as.users[address]))
		if delete(as.users[address], u.name); len(as.users[address]) == 0 {
			delete(as.users, address)
		}
	}
	now := wantedAddresses(is)
	for _, h := range as.holdings(u) {
		now = append(now, h.address)
	}
	for _, address := range now {
		setInner(as.users, address, u.name, true)
	}
	if as.byUnit[u.name] = now; len(now) == 0 {
		delete(as.byUnit, u.name)
	}
}

// awaited returns what keeps a unit from getting its addresses on its machine; nil: nothing.
func (as *addresses) awaited(u *unitEntry, d placement.Decision) *holding {
	if len(as.byUnit[u.name]) == 0 || len(d.On) != 1 {
		return nil
	}
	is, to := as.cluster.Unit(u.name), d.On[0]
	for _, address := range wantedAddresses(&is) {
		if a := u.assigned.at(to); a.live() && slices.ContainsFunc(as.inFile(u.name, to, a.File), func(h holding) bool { return h.address == address }) {
			continue
		}
		for _, name := range sortedKeys(as.users[address]) {
			other := as.records.unit(name)
			for _, h := range as.holdings(other) {
				if h.address == address && (name != u.name || h.machine != to) && as.machines.mayRun(h.machine, h.fencing) {
					return &h
				}
			}
		}
		if first := as.firstToWant(address); first != u.name {
			return &holding{address: address, unit: first}
		}
	}
	return nil
}

// firstToWant decides between units that want one address, so that they don't both get it in one
// pass. It is the one that has it, or else the oldest.
func (as *addresses) firstToWant(address netip.Addr) unit.Name {
	var all []*unitEntry
	for _, name := range sortedKeys(as.users[address]) {
		if is := as.cluster.Unit(name); slices.Contains(wantedAddresses(&is), address) {
			u := as.records.unit(name)
			if slices.ContainsFunc(as.holdings(u), func(h holding) bool { return h.address == address && as.machines.mayRun(h.machine, h.fencing) }) {
				return name
			}
			all = append(all, u)
		}
	}
	if len(all) == 0 {
		return ""
	}
	return slices.MinFunc(all, func(a, b *unitEntry) int { return cmp.Compare(a.created, b.created) }).name
}

// takenText says why a unit waits for an address; empty if it doesn't, or only for a stop that is
// under way.
func (as *addresses) takenText(u *unitEntry, d placement.Decision) string {
	h := as.awaited(u, d)
	if h == nil || h.unit == u.name {
		return ""
	}
	if is := as.cluster.Unit(h.unit); slices.Contains(wantedAddresses(&is), h.address) {
		return fmt.Sprintf("its address %s belongs to %s; choose another Address=, or unload that unit", h.address, h.unit)
	}
	if m := as.machines.byID[h.machine]; m != nil && m.known.State != placement.Ready {
		return fmt.Sprintf("%s %s, and %s may still have the address %s there; once that machine is off, confirm it: clusterctl machine confirm-dead %[1]s",
			m.name(), m.known.Why, h.unit, h.address)
	}
	if isLeftOver(as.records.unit(h.unit), h.machine) {
		return fmt.Sprintf("its address %s belongs to %s, which runs unclaimed; to stop that unit: clusterctl adopt %[2]s, then clusterctl destroy %[2]s", h.address, h.unit)
	}
	return ""
}
