package placement

import (
	"encoding/binary"
	"slices"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/executable"
	"github.com/clusterd/clusterd/unit/ingress/routeports"
)

// class is shared by units that ask for the same things. A million instances of
// a few templates have a few classes.
type class struct {
	index *volumes // of its cluster; see member.counts

	key     string
	refs    int
	options unit.Options
	fronts  bool // it has the addresses of the ingress
	systemd int
	source  string
	mask    *mask // nil: any machine will do

	conflicts []*pattern
	peers     []*pattern
	victims   []*pattern
	requires  []*tie
	volumes   []string // as in Unit
	devices   []string // likewise
	subjects  []string // of probes: its paths and devices

	needs      unit.Resources
	needy      bool // it needs some
	unbounded  unit.Unbounded
	set        string
	ports      []unit.Port
	preference preference
	shortage   shortage
	replicaOf  unit.Name
	membership Membership
	executable executable.Need
	routePorts routeports.Claim
}

// wants are the part of a Unit that makes its class.
type wants struct {
	options unit.Options
	systemd int
	needs   unit.Resources
	ports   []unit.Port
	source  string
	// requires are as in Unit.
	requires   []unit.Name
	volumes    []string
	devices    []string
	set        string
	unbounded  unit.Unbounded
	fronts     bool
	replicaOf  unit.Name
	membership Membership
	executable executable.Need
	routePorts routeports.Claim
}

func (u Unit) wants() wants {
	fronts := u.Name == unit.IngressAddress && len(u.Options.Addresses()) > 0
	return wants{u.Options, u.Systemd, u.Needs, u.Ports, u.Source, u.Requires, u.Volumes, u.Devices,
		u.Set, u.Unbounded, fronts, u.ReplicaOf, u.Membership, u.Executable, u.RoutePorts}
}

// key identifies a class. Line numbers and warnings are not part of it.
func (w wants) key(to []byte) []byte {
	o := &w.options
	to = append(appendText(to, w.source), flag(o.Global), flag(o.Fresh), flag(o.NeedsIngress()), flag(w.fronts))
	to = appendText(append(to, byte(o.Fencing), flag(w.unbounded.Memory), flag(w.unbounded.CPU)), w.set)
	to = append(to, flag(o.DeclinesFencing))
	to = appendInt(appendInt(to, w.systemd), o.Priority)
	to = appendText(appendText(to, o.MachineID), string(w.replicaOf))
	to = appendText(appendText(to, w.membership.Quorum.Set), w.membership.Quorum.Name)
	to = append(to, flag(w.membership.Joining), flag(w.membership.Former))
	to = append(to, flag(o.Replication().Copies > 1))
	for _, list := range [][]string{o.MachineOf, o.After, o.Conflicts, o.Replaces, o.Spread} {
		to = appendTexts(to, list)
	}
	to = appendRequirements(appendRequirements(to, o.Requirements), o.Prefer)
	to = appendInt(appendInt(to, o.MinAvailable.Count), o.MinAvailable.Percent)
	for _, r := range []unit.Resource{w.needs.Memory, w.needs.CPU, w.needs.Tasks} {
		to = binary.AppendUvarint(binary.AppendUvarint(to, r.Amount), r.Share)
		to = binary.AppendUvarint(to, r.Ceiling)
	}
	to = appendInt(to, len(w.requires))
	for _, name := range w.requires {
		to = appendText(to, string(name))
	}
	to = appendAddresses(appendTexts(to, w.volumes), floatsOf(o))
	to = append(appendTexts(appendTexts(to, w.devices), o.HostPaths()), flag(len(o.HostPaths()) > 0 && o.Replication().Copies > 0))
	to = appendTexts(to, o.ExternalVolumes())
	to = append(appendText(to, w.executable.Path), flag(w.executable.InState))
	to = append(appendInt(to, len(w.routePorts.Ports)), flag(w.routePorts.IsExclusive))
	for _, p := range slices.Concat(w.routePorts.Ports, w.ports) {
		to = appendText(appendText(to, p.Protocol), p.Address)
		to = appendInt(appendInt(to, int(p.Number)), int(p.Last))
	}
	return to
}

// Class is equal for units that ask for the same things. bytes is about how much memory a Cluster
// needs for the first of them.
func (u Unit) Class() (key string, bytes int) {
	const perWord = 200 // each has an entry in an index
	key, o := string(u.wants().key(nil)), &u.Options
	words := len(u.Requires) + len(u.Volumes) + len(u.Devices) + len(u.Ports) + len(o.MachineOf) + len(o.After) + len(o.Conflicts) + len(o.Replaces)
	return key, 2*len(key) + perWord*words
}

func flag(on bool) byte {
	if on {
		return 1
	}
	return 0
}

func appendInt(to []byte, n int) []byte { return binary.AppendVarint(to, int64(n)) }

func appendText(to []byte, s string) []byte { return append(appendInt(to, len(s)), s...) }

func appendTexts(to []byte, list []string) []byte {
	to = appendInt(to, len(list))
	for _, s := range list {
		to = appendText(to, s)
	}
	return to
}

func appendRequirements(to []byte, list []unit.Requirement) []byte {
	to = appendInt(to, len(list))
	for _, r := range list {
		to = appendTexts(appendText(appendText(to, r.Key), string(r.Op)), r.Values)
	}
	return to
}

// classOf returns the class of units that want this, and counts one more unit in it.
func (c *Cluster) classOf(w wants) *class {
	c.buffer = w.key(c.buffer[:0])
	k := c.classes[string(c.buffer)]
	if k == nil {
		k = &class{key: string(c.buffer), options: w.options, systemd: w.systemd, source: w.source, needs: w.needs, ports: w.ports, volumes: w.volumes}
		k.needy = needy(w.needs)
		k.index = &c.volumes
		k.membership = w.membership
		k.executable = w.executable
		k.routePorts = w.routePorts
		k.set, k.unbounded, k.fronts = w.set, w.unbounded, w.fronts
		k.devices = w.devices
		k.replicaOf = w.replicaOf
		k.mask, k.subjects = c.maskOf(k), subjectsOf(k)
		for _, text := range w.options.Conflicts {
			k.conflicts = append(k.conflicts, c.conflicts.acquire(text))
		}
		for _, text := range w.options.MachineOf {
			k.peers = append(k.peers, c.peers.acquire(text))
		}
		for _, text := range w.options.Replaces {
			k.victims = append(k.victims, c.victims.acquire(text))
		}
		for _, name := range w.options.After {
			c.awaited[unit.Name(name)]++
		}
		for _, name := range w.requires {
			k.requires = append(k.requires, c.tieOf(name))
		}
		c.classes[k.key] = k
	}
	k.refs++
	return k
}

func (c *Cluster) release(k *class) {
	if k.refs--; k.refs > 0 {
		return
	}
	delete(c.classes, k.key)
	for _, p := range k.conflicts {
		c.conflicts.release(p)
	}
	for _, p := range k.peers {
		c.peers.release(p)
	}
	for _, p := range k.victims {
		c.victims.release(p)
	}
	for _, text := range k.options.After {
		name := unit.Name(text)
		if c.awaited[name]--; c.awaited[name] == 0 {
			delete(c.awaited, name)
		}
	}
	for _, t := range k.requires {
		c.dropTie(t)
	}
	if k.mask != nil {
		if k.mask.refs--; k.mask.refs == 0 {
			delete(c.masks, k.mask.key)
		}
	}
}

// mask is the machines that have all that some requirements ask of a machine's
// own facts: its id, metadata and systemd.
type mask struct {
	set
	key     string
	refs    int // by classes
	pin     string
	systemd int
	fronts  bool // it needs an ingress machine
	needs   []unit.Requirement
	floats  floats // it needs one that can have these addresses
	epoch   int    // of the table
	seen    int    // how many of the table's changes it includes

}

func (c *Cluster) maskOf(k *class) *mask {
	o := &k.options
	floats := floatsOf(o)
	selects := o.MachineID != "" || k.systemd != 0 || len(o.Requirements) > 0
	if !selects && len(floats.addresses) == 0 {
		return nil
	}
	key := append(appendInt(nil, k.systemd), flag(k.fronts))
	key = appendRequirements(appendText(key, o.MachineID), o.Requirements)
	key = appendAddresses(key, floats)
	m := c.masks[string(key)]
	if m == nil {
		m = &mask{key: string(key), pin: o.MachineID, systemd: k.systemd, fronts: k.fronts,
			needs: o.Requirements, floats: floats}
		c.masks[m.key] = m
	}
	m.refs++
	return m
}

// fit returns the machines of a mask as they are now.
func (t *table) fit(m *mask) *set {
	switch {
	case m.epoch == t.epoch && m.seen == len(t.changed):
		return &m.set
	case m.epoch != t.epoch || m.pin != "":
		m.set = t.made(m)
	default:
		for _, slot := range t.changed[m.seen:] {
			on := t.bySlot[slot]
			m.set.set(slot, on != nil && on.registered && m.takes(on))
		}
	}
	m.epoch, m.seen = t.epoch, len(t.changed)
	return &m.set
}

// takes says whether a machine has what m asks of metadata and systemd.
func (m *mask) takes(on *machine) bool {
	lacksSystemd := m.systemd > on.systemd && on.systemd > 0
	if lacksSystemd || on.againstAddresses(m.fronts, m.floats).rule != "" {
		return false
	}
	for _, r := range m.needs {
		if !r.Matches(on.Metadata) {
			return false
		}
	}
	return true
}

// made rebuilds a mask's set.
func (t *table) made(m *mask) set {
	if m.pin != "" {
		return t.pinned(m)
	}
	from := &t.registered
	for _, r := range m.needs {
		if has := t.having(r); has != nil && has.n < from.n {
			from = has
		}
	}
	var found set
	for slot := range from.all() {
		if m.takes(t.bySlot[slot]) {
			found.add(slot)
		}
	}
	return found
}

func (t *table) pinned(m *mask) set {
	var found set
	named := t.called(m.pin)
	if s := t.hostnames[m.pin]; s != nil {
		for slot := range s.all() {
			named = append(named, t.bySlot[slot])
		}
	}
	for _, on := range named {
		if t.isPinned(m.pin, on, false) && m.takes(on) {
			found.add(on.slot)
		}
	}
	return found
}

// isPinned says whether MachineID=pin means a machine. A machine that already
// has the unit matches even if the pin also fits other machines.
func (t *table) isPinned(pin string, on *machine, stays bool) bool {
	switch {
	case pin == "" || pin == string(on.ID) || pin == on.Hostname:
		return true
	case t.hostnames[pin] != nil || len(pin) > len(on.ID) || string(on.ID[:len(pin)]) != pin:
		return false
	}
	return stays || len(t.called(pin)) < 2
}

// having returns a set that includes all machines that meet a requirement; nil
// when it can't tell.
func (t *table) having(r unit.Requirement) *set {
	a := t.metadata[r.Key]
	switch {
	case r.Op == unit.NotEqual:
		return nil
	case a == nil:
		return &set{}
	case r.Op != unit.In:
		return &a.has
	case len(r.Values) == 1 && a.values[r.Values[0]] != nil:
		return a.values[r.Values[0]]
	}
	var found set
	for value, s := range a.values {
		if slices.Contains(r.Values, value) {
			found.union(s)
		}
	}
	return &found
}
