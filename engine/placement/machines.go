package placement

import (
	"cmp"
	"net/netip"
	"slices"
	"sort"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// State says whether a machine takes units, and what becomes of those it has.
type State int

const (
	Ready State = iota // takes units, keeps those it has
	Held               // takes none, keeps those it has: it may well be running them
	Lost               // takes none, and its units are to move
)

// Machine is what placement knows of a machine.
type Machine struct {
	ID       registry.MachineID
	Hostname string
	Metadata map[string]string // in force: see registry.EffectiveMetadata
	State    State
	Why      string       // why it isn't Ready, such as "is dead"
	Help     string       // what would make it Ready; empty: bringing it back
	Sure     unit.Fencing // of a Lost one: up to this kind, units have surely ended there
	Outdated string       // why it takes no new unit, version or copy until it is upgraded; empty: it does
	Fences   bool         // it ends units with Fencing=lease by itself
	// Units with replicated volumes have leases of their own. Of a Lost one, these may run on
	// whatever Sure says, and these have ended. A live one can have Ended units, too, if its disk hangs.
	RunsOn, Ended []unit.Name
	// Addresses are its own, each with the prefix length of its network.
	Addresses []netip.Prefix
	NoCarrier []netip.Prefix // those of its Addresses whose links have no carrier
	Ingress   bool           // it is an ingress machine
	ProxyDown bool           // its proxy does not serve
	// ServesWorse says why another machine is better for the address of the ingress; empty: none is.
	ServesWorse string
	// Links names the link of each of its Addresses.
	Links    map[netip.Prefix]string
	Avoids   []netip.Addr // the floating addresses whose AddressCommand= fails there
	Cordoned bool         // takes no new units
	Drained  bool         // takes no new units, and those it has move if they can
	Passing  bool         // will soon be drained: units that come to it would move again
	Systemd  string       // the version of its systemd; empty: not known
	Memory   uint64       // bytes; 0: not known, and then not counted
	CPU      uint64       // thousandths; the same
	Tasks    uint64       // the same
	// CarriesLittle says that it can take part in the move of a StateDirectory=, but of no other local data.
	CarriesLittle bool

	ProxyPorts registry.IngressPorts // the same for all ingress machines
}

// machine is a machine with what is on it. One that has units but isn't
// registered is kept, and takes nothing.
type machine struct {
	Machine
	registered bool
	slot       int32                 // its place in the table; -1: none yet
	systemd    int                   // the number of its version; 0: not known
	units      []*member             // everything placed here, leaving or not
	taken      map[unit.Name]problem // units it refuses itself: usually it has its own unit of that name, with the path
	load       int                   // how many are placed and not leaving
	destroyed  int                   // how many own no volumes any more, leaving or not
	whole      amounts               // what it has
	used       amounts               // what is given away, also to those leaving
	listening  []*member             // those that have ports
}

// isOpen says whether a machine takes new units.
func (m *machine) isOpen() bool {
	isClosed := m.Cordoned || m.Drained || m.Outdated != ""
	return m.State == Ready && !isClosed
}

// table is the machines in the order of their ids, and what they have in
// common as sets of their slots there. Since the order is that of the ids, it
// does not matter which machine came first.
type table struct {
	bySlot  []*machine // nil: that one is gone
	joining []*machine // those without a slot; see seat

	registered set
	ready      set            // registered, and State Ready
	cordoned   set            // those ready that are cordoned and not drained
	drained    set            // those ready that are being drained
	outdated   set            // those ready that must be upgraded
	open       set            // those ready that are none of these
	passing    set            // those that will soon be drained
	ingress    set            // the ingress machines
	unready    map[string]set // those registered and not ready, by Why
	metadata   map[string]*attribute
	versions   map[string]*set // by version of systemd
	hostnames  map[string]*set // by host name
	load       levels          // by how many units they have
	share      levels          // by how much of their scarcest resource is given away

	// changed are the slots of machines whose facts changed since epoch began;
	// masks take them in when they are next asked. A new epoch makes them all again.
	changed []int32
	epoch   int

	proxyPorts registry.IngressPorts // of the ingress machines
}

// attribute is what machines have for one key of their metadata.
type attribute struct {
	has    set
	values map[string]*set
}

func newTable() table {
	t := table{
		unready: map[string]set{}, metadata: map[string]*attribute{},
		versions: map[string]*set{}, hostnames: map[string]*set{}, epoch: 1,
	}
	t.open.widen()
	return t
}

func (c *Cluster) machine(id registry.MachineID) *machine {
	m := c.machines[id]
	if m == nil {
		m = &machine{Machine: unregistered(id), slot: -1, taken: map[unit.Name]problem{}}
		c.machines[id] = m
		c.joining = append(c.joining, m)
	}
	return m
}

func unregistered(id registry.MachineID) Machine {
	return Machine{ID: id, State: Lost, Why: "is not registered", Sure: unit.FencingManual}
}

// SetMachine registers a machine or changes what is known of it.
func (c *Cluster) SetMachine(to Machine) {
	m := c.machine(to.ID)
	c.note(m, false)
	c.limitedCarriers += to.limitsCarrying() - m.limitsCarrying()
	m.Machine, m.systemd, m.registered = to, registry.SystemdNumber(to.Systemd), true
	c.resize(m)
	c.room++
	c.note(m, true)
}

// limitsCarrying is 1 for a machine that any move may have to ask, and that CarriesLittle.
func (m *Machine) limitsCarrying() int { return int(flag(m.CarriesLittle && m.State != Lost)) }

// Registered is the number of machines.
func (c *Cluster) Registered() int {
	c.settle()
	return c.registered.n
}

// DropMachine takes a machine's registration back. Places on it stay until
// they are taken away.
func (c *Cluster) DropMachine(id registry.MachineID) {
	m := c.machines[id]
	if m == nil || !m.registered {
		return
	}
	c.unregister(m)
	c.clearRefusals(m)
	c.forget(m)
}

// unregister is the part of DropMachine that SetMachine undoes.
func (c *Cluster) unregister(m *machine) {
	c.note(m, false)
	c.limitedCarriers -= m.limitsCarrying()
	m.registered = false
	m.Machine = unregistered(m.ID)
	c.resize(m)
	c.room++
}

// forget drops a machine that nothing is known of any more.
func (c *Cluster) forget(m *machine) {
	if m.registered || len(m.units) > 0 {
		return
	}
	c.clearRefusals(m)
	delete(c.machines, m.ID)
	if m.slot >= 0 {
		c.bySlot[m.slot] = nil
	} else {
		c.joining = slices.DeleteFunc(c.joining, func(other *machine) bool { return other == m })
	}
}

// note puts what is known of a registered machine into the sets, or takes it out.
func (t *table) note(m *machine, in bool) {
	if !m.registered || m.slot < 0 {
		return // it will be noted when it gets a slot
	}
	t.change(m.slot)
	t.registered.set(m.slot, in)
	t.ready.set(m.slot, in && m.State == Ready)
	t.drained.set(m.slot, in && m.State == Ready && m.Drained)
	t.cordoned.set(m.slot, in && m.State == Ready && m.Cordoned && !m.Drained)
	t.outdated.set(m.slot, in && m.State == Ready && m.Outdated != "")
	t.open.set(m.slot, in && m.isOpen())
	t.passing.set(m.slot, in && m.Passing)
	t.ingress.set(m.slot, in && m.Ingress)
	if in && m.Ingress {
		t.proxyPorts = m.ProxyPorts
	}
	if m.State != Ready {
		s := t.unready[m.Why]
		s.set(m.slot, in)
		if t.unready[m.Why] = s; s.n == 0 {
			delete(t.unready, m.Why)
		}
	}
	noteIn(t.versions, m.Systemd, m.slot, in)
	noteIn(t.hostnames, m.Hostname, m.slot, in)
	for key, value := range m.Metadata {
		a := t.metadata[key]
		if a == nil {
			a = &attribute{values: map[string]*set{}}
			t.metadata[key] = a
		}
		a.has.set(m.slot, in)
		noteIn(a.values, value, m.slot, in)
		if a.has.n == 0 {
			delete(t.metadata, key)
		}
	}
	load, share := int32(-1), int32(-1)
	if in {
		load, share = int32(m.load), m.share()
	}
	t.load.put(m.slot, load)
	t.share.put(m.slot, share)
}

func noteIn(sets map[string]*set, value string, slot int32, in bool) {
	s := sets[value]
	if s == nil {
		s = &set{}
		sets[value] = s
	}
	if s.set(slot, in); s.n == 0 {
		delete(sets, value)
	}
}

// change remembers that a machine's facts changed.
func (t *table) change(slot int32) {
	if len(t.changed) > 2*len(t.bySlot) {
		t.changed = nil
		t.epoch++
	}
	t.changed = append(t.changed, slot)
}

// settle does what was put off until something is to be decided.
func (c *Cluster) settle() {
	if len(c.joining) > 0 {
		c.assignSlots()
	}
	for _, r := range c.relations() {
		if len(r.fresh) > 0 {
			c.compile(r)
		}
	}
}

// assignSlots gives the machines that joined their slots. Unless they come last, the
// others have to move to other slots: that takes a while, which is why it is
// put off until all that join at once are here.
func (c *Cluster) assignSlots() {
	joining := c.joining
	c.joining = nil
	c.seated++
	c.room++
	slices.SortFunc(joining, byID)
	last := len(c.bySlot) - 1
	if last >= 0 && (c.bySlot[last] == nil || byID(c.bySlot[last], joining[0]) > 0) {
		c.makeRoom(joining)
	} else {
		for _, m := range joining {
			m.slot = int32(len(c.bySlot))
			c.bySlot = append(c.bySlot, m)
		}
	}
	for _, m := range joining {
		c.note(m, true)
		for _, u := range m.units {
			c.tally(u, *u.on(m), 1)
			c.countPorts(u, m, 1)
		}
	}
}

func byID(a, b *machine) int { return cmp.Compare(a.ID, b.ID) }

// makeRoom gives all machines new slots, those that are joining included.
func (c *Cluster) makeRoom(joining []*machine) {
	to := make([]int32, len(c.bySlot))
	var all []*machine
	for slot, m := range c.bySlot {
		to[slot] = -1
		if m == nil {
			continue
		}
		for len(joining) > 0 && byID(joining[0], m) < 0 {
			all, joining = append(all, joining[0]), joining[1:]
		}
		to[slot] = int32(len(all))
		all = append(all, m)
	}
	all = append(all, joining...)
	for slot, m := range all {
		m.slot = int32(slot)
	}
	c.bySlot = all
	c.table.move(to)
	for _, t := range c.ports {
		t.move(to)
	}
	for _, n := range c.overlays {
		n.members.move(to)
	}
	for _, r := range c.relations() {
		r.move(to)
	}
}

func (t *table) move(to []int32) {
	for _, s := range []*set{&t.registered, &t.ready, &t.cordoned, &t.drained, &t.open,
		&t.passing, &t.ingress, &t.outdated} {
		s.move(to)
	}
	for why, s := range t.unready {
		s.move(to)
		t.unready[why] = s
	}
	for _, sets := range []map[string]*set{t.versions, t.hostnames} {
		for _, s := range sets {
			s.move(to)
		}
	}
	for _, a := range t.metadata {
		a.has.move(to)
		for _, s := range a.values {
			s.move(to)
		}
	}
	t.load.move(to)
	t.share.move(to)
	t.changed = nil
	t.epoch++
}

func (l *levels) move(to []int32) {
	old := l.of
	*l = levels{}
	for slot, level := range old {
		if level >= 0 && to[slot] >= 0 {
			l.put(to[slot], level)
		}
	}
}

func (r *relation) move(to []int32) {
	for _, p := range r.named {
		p.matching.move(to)
		p.carrying.move(to)
	}
	for _, list := range r.globs {
		for _, p := range list {
			p.matching.move(to)
			p.carrying.move(to)
		}
	}
}

// called returns the registered machines whose ids begin with prefix, two at most.
func (t *table) called(prefix string) []*machine {
	// Machines that are gone have no id to compare with, so the search covers only
	// those that exist.
	var found []*machine
	i := sort.Search(len(t.bySlot), func(i int) bool {
		for ; i < len(t.bySlot); i++ {
			if m := t.bySlot[i]; m != nil {
				return string(m.ID) >= prefix
			}
		}
		return true
	})
	for ; i < len(t.bySlot) && len(found) < 2; i++ {
		m := t.bySlot[i]
		if m != nil && !strings.HasPrefix(string(m.ID), prefix) {
			break
		}
		if m != nil && m.registered {
			found = append(found, m)
		}
	}
	return found
}

// SetTaken says that a machine has its own unit of this name, in the file path; an
// empty path withdraws that. Nothing is kept for a machine that isn't registered.
func (c *Cluster) SetTaken(id registry.MachineID, name unit.Name, path string) {
	c.SetRefused(id, name, RuleNameTaken, path)
}

// SetRefused says that a machine itself refuses a unit by a rule, with the rule's
// detail; an empty one withdraws the refusal.
func (c *Cluster) SetRefused(id registry.MachineID, name unit.Name, rule, detail string) {
	m := c.machines[id]
	if m == nil || !m.registered {
		return
	}
	if detail == "" {
		c.free(m, name)
		return
	}
	m.taken[name] = problem{rule, detail}
	if c.taken[name] == nil {
		c.taken[name] = map[*machine]bool{}
	}
	c.taken[name][m] = true
}

// ClearRefusals forgets the names of all of a machine's own units.
func (c *Cluster) ClearRefusals(id registry.MachineID) {
	if m := c.machines[id]; m != nil {
		c.clearRefusals(m)
	}
}

func (c *Cluster) clearRefusals(m *machine) {
	for name := range m.taken {
		c.free(m, name)
	}
	for name := range c.absent {
		c.setAbsent(m, name, false)
	}
}

func (c *Cluster) free(m *machine, name unit.Name) {
	delete(m.taken, name)
	delete(c.taken[name], m)
	if len(c.taken[name]) == 0 {
		delete(c.taken, name)
	}
}
