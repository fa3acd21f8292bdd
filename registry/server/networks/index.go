package networks

import (
	"cmp"
	"encoding/base64"
	"maps"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// relation is a set of pairs, by their first halves.
type relation[K, V comparable] map[K]map[V]bool

func (r relation[K, V]) set(k K, v V, present bool) {
	if !present {
		if delete(r[k], v); len(r[k]) == 0 {
			delete(r, k)
		}
		return
	}
	if r[k] == nil {
		r[k] = map[V]bool{}
	}
	r[k][v] = true
}

// unitInstance is a unit on a machine.
type unitInstance struct {
	machine registry.MachineID
	unit    unit.Name
}

// site is a network on a machine.
type site struct {
	network unit.Network
	machine registry.MachineID
}

// addressIndex knows which units have reported an address on which network.
type addressIndex struct {
	networks map[unitInstance][]unit.Network
	units    relation[site, unit.Name]
	machines relation[unit.Name, registry.MachineID]
}

// update records a changed observation, and returns the networks that it has or had.
func (x addressIndex) update(c unitInstance, e registry.Event) []unit.Network {
	before := x.networks[c]
	for _, n := range before {
		x.units.set(site{n, c.machine}, c.unit, false)
	}
	delete(x.networks, c)
	x.machines.set(c.unit, c.machine, false)
	if e.Deleted || !status.MayNameNetwork(e.Value) {
		return before
	}
	o, _ := registry.Decode[registry.Observed](e.Record) // one that can't be read has no address
	for n := range o.GetAddresses() {
		x.networks[c] = append(x.networks[c], unit.Network(n))
		x.units.set(site{unit.Network(n), c.machine}, c.unit, true)
		x.machines.set(c.unit, c.machine, true)
	}
	return slices.Concat(before, x.networks[c])
}

// memberIndex knows the names that submitted units have on each network. It parses their files
// only when it is asked, so members of bridge networks cost little.
type memberIndex struct {
	unread map[unit.Name]bool
	names  map[unit.Name]map[unit.Network][]unit.ServiceName
	units  relation[unit.Network, unit.Name]
	naming map[unit.Name]status.Naming
}

func newMemberIndex() memberIndex {
	return memberIndex{
		unread: map[unit.Name]bool{},
		names:  map[unit.Name]map[unit.Network][]unit.ServiceName{},
		units:  relation[unit.Network, unit.Name]{},
		naming: map[unit.Name]status.Naming{},
	}
}

// update records a changed unit, and reports whether read has work to do.
func (x memberIndex) update(name unit.Name, e registry.Event, view registry.View) bool {
	delete(x.unread, name)
	if x.names[name] != nil || !e.Deleted && status.MayNameNetwork(view.File(recordedFile(e.Record))) {
		x.unread[name] = true
	}
	return x.unread[name]
}

// recordedFile is also the file of a destroyed unit, which serves until its dependents have stopped.
func recordedFile(rec registry.Record) unit.Hash {
	u, _ := registry.Decode[registry.Unit](rec) // one that can't be read has no file
	return unit.Hash(u.GetFile())
}

func submittedFile(rec registry.Record) unit.Hash {
	if u, err := registry.Decode[registry.Unit](rec); err == nil && u.GetTarget() != registry.Target_GONE {
		return unit.Hash(u.GetFile())
	}
	return ""
}

// read brings the index up to date, and returns the networks whose names have changed.
func (x memberIndex) read(p *status.Snapshot) (changed []unit.Network) {
	for name := range x.unread {
		delete(x.unread, name)
		rec, _ := p.View.Get(registry.UnitKey(name))
		about := p.Files.About(p.View, recordedFile(rec), name)
		before, now := x.names[name], about.Networks
		if maps.EqualFunc(before, now, slices.Equal) && x.naming[name] == about.Naming {
			continue
		}
		delete(x.naming, name)
		if delete(x.names, name); len(now) > 0 {
			x.names[name] = now
			x.naming[name] = about.Naming
		}
		for _, n := range slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(now)) {
			_, is := now[n]
			x.units.set(n, name, is)
			changed = append(changed, n)
		}
	}
	return changed
}

// keyIndex knows which machines have reported each public key. It spans all networks, because a
// machine has one tunnel for all of them.
type keyIndex struct {
	claims   map[registry.MachineID]claim
	machines relation[string, registry.MachineID]
}

// claim is a machine's key, and the first revision at which its record was seen with that key.
// That revision is lost at a restart, so it decides only where the proofs don't.
type claim struct {
	key   string
	proof []byte
	since registry.Revision
}

// update records a changed tunnel, and returns the other machines that have its old or new key.
func (x keyIndex) update(m registry.MachineID, e registry.Event) []registry.MachineID {
	before, now := x.claims[m], claim{since: e.Modified}
	if t, err := registry.Decode[registry.Tunnel](e.Record); err == nil && !e.Deleted && isKey(t.GetPublicKey()) {
		now.key, now.proof = t.GetPublicKey(), t.GetKeyProof()
	}
	if now.key == before.key && slices.Equal(now.proof, before.proof) {
		return nil
	}
	x.machines.set(before.key, m, false)
	others := slices.AppendSeq(slices.Collect(maps.Keys(x.machines[before.key])), maps.Keys(x.machines[now.key]))
	if delete(x.claims, m); now.key != "" {
		x.claims[m] = now
		x.machines.set(now.key, m, true)
	}
	return others
}

// owner is the machine that proves m's key to be its own, or else the one that had it first.
func (x keyIndex) owner(m registry.MachineID) registry.MachineID {
	key := x.claims[m].key
	if len(x.machines[key]) < 2 {
		return m
	}
	all := slices.SortedFunc(maps.Keys(x.machines[key]), func(a, b registry.MachineID) int {
		return cmp.Or(cmp.Compare(x.claims[a].since, x.claims[b].since), cmp.Compare(a, b))
	})
	proven := slices.IndexFunc(all, func(m registry.MachineID) bool { return overlay.Proves(x.claims[m].proof, key, m) })
	return all[max(proven, 0)]
}

// machineAddresses are the machines' own IPv4 addresses.
type machineAddresses map[registry.MachineID]netip.Addr

// update records a changed machine, and reports whether its address has changed.
func (x machineAddresses) update(m registry.MachineID, e registry.Event) bool {
	before := x[m]
	delete(x, m)
	if r, err := registry.Decode[registry.Machine](e.Record); err == nil && !e.Deleted {
		if a, _ := netip.ParseAddr(r.GetAddress()); a.Unmap().Is4() { // peerOf reports an invalid one
			x[m] = a.Unmap()
		}
	}
	return x[m] != before
}

func (x machineAddresses) anyIn(p netip.Prefix) bool {
	for _, a := range x {
		if p.Contains(a) {
			return true
		}
	}
	return false
}

// isKey reports whether a text is a WireGuard key, in the only spelling that it has.
func isKey(text string) bool {
	key, err := base64.StdEncoding.DecodeString(text)
	return err == nil && len(key) == 32 && [32]byte(key) != [32]byte{} && base64.StdEncoding.EncodeToString(key) == text
}
