package network

import (
	"github.com/clusterd/clusterd/engine/controller/network/subnet"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// tunnels is what machines say that they hold of overlay networks. Nothing in it is trusted.
type tunnels struct {
	records  *state.Records
	machines *state.Machines

	of      map[registry.MachineID]*tunnel
	listing map[unit.Network]map[registry.MachineID]bool // the machines whose records list a network
	doubted map[registry.MachineID]bool                  // with a record, and perhaps removed; after collect, surely
}

// tunnel is a machine's Tunnel record.
type tunnel struct {
	modified   registry.Revision
	epoch      uint64
	unreadable bool
	networks   map[unit.Network]heldNetwork
}

type heldNetwork struct {
	claim   subnet.Claim
	refuses bool
}

func newTunnels(records *state.Records, machines *state.Machines) *tunnels {
	return &tunnels{
		records: records, machines: machines,
		of: map[registry.MachineID]*tunnel{}, listing: map[unit.Network]map[registry.MachineID]bool{}, doubted: map[registry.MachineID]bool{},
	}
}

// get returns an empty record for a machine without one.
func (ts *tunnels) get(id registry.MachineID) tunnel {
	if t := ts.of[id]; t != nil {
		return *t
	}
	return tunnel{}
}

func (ts *tunnels) apply(id registry.MachineID, e registry.Event) {
	for n := range ts.get(id).networks {
		state.DeleteInner(ts.listing, n, id)
	}
	delete(ts.of, id)
	if state.SetMember(ts.doubted, id, !e.Deleted); e.Deleted {
		return
	}
	rec := state.Read[registry.Tunnel](ts.records, e.Record)
	t := &tunnel{modified: e.Modified, epoch: rec.GetEpoch(), unreadable: rec == nil, networks: map[unit.Network]heldNetwork{}}
	for _, held := range rec.GetNetworks() {
		if n := unit.Network(held.GetName()); n.IsValid() {
			t.networks[n] = heldNetwork{subnet.ReadClaim(held), held.Refusal != ""}
			state.SetInner(ts.listing, n, id, true)
		}
	}
	ts.of[id] = t
}

// removed says that a machine is no longer in the cluster. After a restore, a machine that the
// backup lacks reports what it holds before it registers again.
func (ts *tunnels) removed(id registry.MachineID, epoch uint64) bool {
	if m := ts.machines.ByID[id]; m != nil && m.Registered() {
		return false
	}
	_, marked := ts.records.Get(registry.RemovedKey(id))
	return marked || epoch <= 1 || ts.get(id).epoch != epoch
}

// claims returns what machines hold of a network, as reported in this epoch.
func (ts *tunnels) claims(n unit.Network, epoch uint64) map[registry.MachineID]subnet.Claim {
	claims := map[registry.MachineID]subnet.Claim{}
	for id := range ts.listing[n] {
		if t := ts.of[id]; t.epoch == epoch && t.networks[n].claim.MachineSubnet.IsValid() && !ts.removed(id, epoch) {
			claims[id] = t.networks[n].claim
		}
	}
	return claims
}

// collect deletes the records of removed machines.
func (ts *tunnels) collect(epoch uint64) (changes []state.Change) {
	for _, id := range state.SortedKeys(ts.doubted) {
		if !ts.removed(id, epoch) {
			delete(ts.doubted, id)
			continue
		}
		c := state.Change{Machine: id, Note: "tunnel of a removed machine collected"}
		c.Require(registry.MachineKey(id), 0)
		c.Delete(registry.TunnelKey(id), ts.of[id].modified)
		changes = append(changes, c)
	}
	return changes
}
