package networks

import (
	"encoding/base64"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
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

// unitCopy is a unit on a machine.
type unitCopy struct {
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
	networks map[unitCopy][]unit.Network
	units    relation[site, unit.Name]
}

// update records a changed observation, and returns the networks that it has or had.
func (x addressIndex) update(c unitCopy, e registry.Event) []unit.Network {
	before := x.networks[c]
	for _, n := range before {
		x.units.set(site{n, c.machine}, c.unit, false)
	}
	delete(x.networks, c)
	if e.Deleted || !status.MayNameNetwork(e.Value) {
		return before
	}
	o, _ := registry.Decode[registry.Observed](e.Record) // one that can't be read has no address
	for n := range o.GetAddresses() {
		x.networks[c] = append(x.networks[c], unit.Network(n))
		x.units.set(site{unit.Network(n), c.machine}, c.unit, true)
	}
	return slices.Concat(before, x.networks[c])
}

// memberIndex knows the names that submitted units have on each network. It parses their files
// only when it is asked, so members of bridge networks cost little.
type memberIndex struct {
	unread map[unit.Name]bool
	names  map[unit.Name]map[unit.Network][]unit.ServiceName
	units  relation[unit.Network, unit.Name]
}

// update records a changed unit, and reports whether read has work to do.
func (x memberIndex) update(name unit.Name, e registry.Event, view registry.View) bool {
	delete(x.unread, name)
	if x.names[name] != nil || !e.Deleted && status.MayNameNetwork(view.File(submittedFile(e.Record))) {
		x.unread[name] = true
	}
	return x.unread[name]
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
		before, now := x.names[name], p.Files.About(p.View, submittedFile(rec), name).Networks
		if maps.EqualFunc(before, now, slices.Equal) {
			continue
		}
		if delete(x.names, name); len(now) > 0 {
			x.names[name] = now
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
// A machine that rewrites its record therefore doesn't lose its key to one that has copied it.
type claim struct {
	key   string
	since registry.Revision
}

// update records a changed tunnel, and returns the other machines that have its old or new key.
func (x keyIndex) update(m registry.MachineID, e registry.Event) []registry.MachineID {
	before, key := x.claims[m].key, ""
	if t, err := registry.Decode[registry.Tunnel](e.Record); err == nil && !e.Deleted && isKey(t.GetPublicKey()) {
		key = t.GetPublicKey()
	}
	if key == before {
		return nil
	}
	x.machines.set(before, m, false)
	others := slices.AppendSeq(slices.Collect(maps.Keys(x.machines[before])), maps.Keys(x.machines[key]))
	if delete(x.claims, m); key != "" {
		x.claims[m] = claim{key, e.Modified}
		x.machines.set(key, m, true)
	}
	return others
}

// owner is the machine that had m's key first.
func (x keyIndex) owner(m registry.MachineID) registry.MachineID {
	for other := range x.machines[x.claims[m].key] {
		if a, b := x.claims[other].since, x.claims[m].since; a < b || a == b && other < m {
			m = other
		}
	}
	return m
}

// isKey reports whether a text is a WireGuard key, in the only spelling that it has.
func isKey(text string) bool {
	key, err := base64.StdEncoding.DecodeString(text)
	return err == nil && len(key) == 32 && [32]byte(key) != [32]byte{} && base64.StdEncoding.EncodeToString(key) == text
}
