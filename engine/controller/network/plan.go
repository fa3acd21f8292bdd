package network

import (
	"cmp"
	"net/netip"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/controller/network/subnet"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// storedNetwork is a network's records.
type storedNetwork struct {
	subnet.Network
	name      unit.Network
	rec       *registry.Network // nil when there is none, or it isn't readable
	modified  registry.Revision
	revisions map[string]registry.Revision // of its machine subnets and service addresses, by key
	kept      map[string]bool              // the names with ServiceAddress.kept
}

// readNetworkRecord reads a network without its machine subnets and service addresses.
func readNetworkRecord(rd *state.Records, n unit.Network) storedNetwork {
	s := storedNetwork{name: n, revisions: map[string]registry.Revision{}, kept: map[string]bool{}}
	if rec, ok := rd.Get(registry.NetworkKey(n)); ok {
		s.rec, s.modified = state.Read[registry.Network](rd, rec), rec.Modified
	}
	s.Network = subnet.Network{
		Blocks: subnet.ReadPrefixes(s.rec.GetBlocks()), PieceBits: int(s.rec.GetPieceBits()), Pools: subnet.ReadPrefixes(s.rec.GetPools()),
		MachineSubnets: map[registry.MachineID]netip.Prefix{}, Addresses: map[string]netip.Addr{}, Full: s.rec.GetFull(),
		Shortage: s.rec.Lacks(),
	}
	s.Range, _ = netip.ParsePrefix(s.rec.GetRange())
	return s
}

// readSubnets adds all slices. One that can't be read is there, and zero.
func (s storedNetwork) readSubnets(rd *state.Records) {
	prefix := registry.SubnetsOf(s.name)
	for rec := range rd.Range(registry.Prefix(prefix)) {
		s.revisions[rec.Key] = rec.Modified
		s.MachineSubnets[registry.MachineID(rec.Key[len(prefix):])], _ = netip.ParsePrefix(state.Read[registry.MachineSubnet](rd, rec).GetPrefix())
	}
}

// readAddresses adds all service addresses.
func (s storedNetwork) readAddresses(rd *state.Records) {
	prefix := registry.ServiceAddressesOf(s.name)
	for rec := range rd.Range(registry.Prefix(prefix)) {
		s.readAddress(rd, rec.Key[len(prefix):])
	}
}

// readAddress adds a name's service address, if it has one. One that can't be read is there, and zero.
func (s storedNetwork) readAddress(rd *state.Records, name string) {
	if rec, ok := rd.Get(registry.ServiceAddressKey(s.name, name)); ok {
		address := state.Read[registry.ServiceAddress](rd, rec)
		s.revisions[rec.Key] = rec.Modified
		s.Addresses[name], _ = netip.ParseAddr(address.GetAddress())
		state.SetMember(s.kept, name, address.GetKept())
	}
}

// networkPlan is what a network's records should be, and what they are.
type networkPlan struct {
	subnet.Network
	epoch    uint64
	internal bool
	kept     map[string]bool // the names with ServiceAddress.kept
	adopts   bool            // machines must not see the network until all of this is written

	stored  storedNetwork
	tunnels *tunnels
}

// networkRecordsMax is how many machine subnets and service addresses are written in one change. Each has up
// to two guards.
const networkRecordsMax = registry.OpsMin/2 - 2

// changes returns one change if that can hold the whole difference. Otherwise the Network record
// is written alone: before the others if it has their blocks and pools, and after them if it ends
// an adoption or is deleted. Each write has the network planned again.
func (p networkPlan) changes() (changes []state.Change) {
	parts, rec := append(p.addressChanges(), p.subnetChanges()...), p.record()
	if len(parts) > networkRecordsMax {
		if p.adopts && rec != nil {
			rec.Epoch = p.stored.rec.GetEpoch()
		}
		if rec == nil || proto.Equal(rec, p.stored.rec) {
			for some := range slices.Chunk(parts, networkRecordsMax) {
				changes = append(changes, p.join(some))
			}
			return changes
		}
		parts = nil
	}
	c, key := p.join(parts), registry.NetworkKey(p.stored.name)
	switch {
	case rec == nil && p.stored.rec != nil:
		c.Note = "network's addresses freed"
		c.Ops = append(c.Ops, registry.Op{Delete: registry.Single(key)})
	case rec != nil && !proto.Equal(rec, p.stored.rec):
		c.Reason = cmp.Or(p.Problem, p.Full, p.Note)
		c.Ops = append(c.Ops, registry.Op{Key: key, Value: registry.Encode(rec)})
	case len(parts) == 0:
		return nil
	}
	return []state.Change{c}
}

// join makes one change of several. If it doesn't commit, the network's unit is synced again.
func (p networkPlan) join(parts []state.Change) state.Change {
	c := state.Change{Unit: p.stored.name.Service(), Note: "network's addresses changed"}
	c.Require(registry.NetworkKey(p.stored.name), p.stored.modified)
	for _, part := range parts {
		c.Preconditions, c.Ops = append(c.Preconditions, part.Preconditions...), append(c.Ops, part.Ops...)
	}
	return c
}

// record returns the Network record; nil: there is to be none.
func (p networkPlan) record() *registry.Network {
	if len(p.Blocks) == 0 && p.Problem == "" {
		return nil
	}
	rec := &registry.Network{
		Version: registry.RecordVersion, Blocks: prefixTexts(p.Blocks), PieceBits: uint32(p.PieceBits), Pools: prefixTexts(p.Pools),
		Internal: p.internal, Epoch: p.epoch, Problem: p.Problem, Full: p.Full, Shortage: p.Shortage, Note: p.Note,
	}
	if p.Range.IsValid() {
		rec.Range = p.Range.String()
	}
	if p.stored.rec != nil {
		rec.ProtoReflect().SetUnknown(p.stored.rec.ProtoReflect().GetUnknown())
	}
	return rec
}

func prefixTexts(prefixes []netip.Prefix) (texts []string) {
	for _, p := range prefixes {
		texts = append(texts, p.String())
	}
	return texts
}

// subnetChanges takes a machine subnet from a machine only if the machine has reported nothing since.
func (p networkPlan) subnetChanges() (changes []state.Change) {
	for _, id := range differing(p.stored.MachineSubnets, p.MachineSubnets) {
		c, key := state.Change{}, registry.SubnetKey(p.stored.name, id)
		if slice, has := p.MachineSubnets[id]; has {
			c.Put(key, &registry.MachineSubnet{Prefix: slice.String()}, p.stored.revisions[key])
		} else {
			c.Delete(key, p.stored.revisions[key])
		}
		if p.stored.revisions[key] != 0 && !p.tunnels.doubted[id] { // otherwise that record is being deleted
			c.Require(registry.TunnelKey(id), p.tunnels.get(id).modified)
		}
		changes = append(changes, c)
	}
	return changes
}

func (p networkPlan) addressChanges() (changes []state.Change) {
	names := append(differing(p.stored.Addresses, p.Addresses), differing(p.stored.kept, p.kept)...)
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		c, key := state.Change{}, registry.ServiceAddressKey(p.stored.name, name)
		if address, has := p.Addresses[name]; has {
			c.Put(key, &registry.ServiceAddress{Address: address.String(), Kept: p.kept[name]}, p.stored.revisions[key])
		} else if p.stored.revisions[key] != 0 {
			c.Delete(key, p.stored.revisions[key])
		} else {
			continue
		}
		changes = append(changes, c)
	}
	return changes
}

// differing returns the keys that only one map has, or with different values, sorted.
func differing[K cmp.Ordered, V comparable](a, b map[K]V) (keys []K) {
	for key, before := range a {
		if after, has := b[key]; !has || after != before {
			keys = append(keys, key)
		}
	}
	for key := range b {
		if _, had := a[key]; !had {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}
