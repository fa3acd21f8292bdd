package placement

import (
	"iter"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/engine/placement/majority"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/executable"
	"github.com/clusterd/clusterd/unit/ingress/routeports"
)

// Unit is what placement knows of a unit.
type Unit struct {
	Name    unit.Name
	Options unit.Options
	// Wanted units are to be placed; others take up room until they are gone.
	Wanted bool
	// Drawn units are wanted only because others require them.
	Drawn bool
	// Needs are what it uses of a machine's memory, CPUs and tasks, and Ports are
	// the ports that nothing else on its machine may have.
	Needs unit.Resources
	Ports []unit.Port
	// RoutePorts are the ports of its machine to which its routes lead.
	RoutePorts routeports.Claim
	// Set is the set whose limit it counts against, and Unbounded says of which resources it
	// may use more than Needs.
	Set       string
	Unbounded unit.Unbounded
	// Settling says that a change of its version is under way, and may be rolled back. Until
	// then its set's limit counts the larger version.
	Settling bool
	// Restored says that a failed release has brought back a version that was placed. The limit of
	// its set admits that again, even if it was set or lowered since.
	Restored bool
	// Handler says that the caller puts it on machines by itself; see Cluster.AdmitOn.
	Handler bool
	// Overlay says that it is the unit of an overlay network. It is never Wanted; see overlays.go.
	Overlay bool
	// Systemd is the oldest systemd that supports it; 0: any.
	Systemd int
	// Requires are the units that it requires on its machine, as from
	// unit.File.Required. Those that are wanted go with it.
	Requires []unit.Name
	// Volumes are the names of the volumes whose data it needs, as from unit.File.Volumes, and
	// its directories, as from unit.File.Directories.
	Volumes []string
	// Devices are those that it needs, as from unit.File.Devices.
	Devices []string
	// Executable is the program that its machine must have.
	Executable executable.Need
	// ReplicaOf names the compose service of a unit that is no instance. Such replicas are NAME,
	// NAME-2 and so on, and are kept apart and available as instances are.
	ReplicaOf unit.Name
	// Membership is its part in a store; see quorum.go.
	Membership Membership
	// Destroyed says that it is on its way out of the cluster: other units may inherit its data.
	Destroyed bool
	// Unfit is what systemds of these versions reject in it.
	Unfit map[string]string
	// Changed says that its file is newer than its assignment. In a conflict
	// between two units that are placed, the changed one yields.
	Changed bool
	// Updating says that it runs another version than the one described here. If no machine
	// takes this one, it stays where it is: see Decision.Unplaceable.
	Updating bool
	// Renewed says that an outdated machine has another version of it, and so can't keep it.
	Renewed bool
	// Running are the machines that run it without an assignment, best first.
	Running []registry.MachineID
	// Launched says that it is to run, and Active that it is seen to, where it is
	// placed. MinAvailable= counts them.
	Launched, Active bool
	// Failing says that it has failed, keeps restarting or is unhealthy where it is placed.
	Failing bool
	// RunsJob says that it is in the middle of a run, which a planned move waits for.
	RunsJob bool
	// Stopped says that its machine has it, and was not yet told to run it.
	Stopped bool
	// Reached says that it is active, or has done its work: units that come after
	// it may go ahead.
	Reached bool
	// MoveTo is where an operator wants it, this once; empty: anywhere.
	MoveTo registry.MachineID
	// Source is data that the caller stores here. It means nothing to placement, and
	// costs no memory if units that ask for the same things have the same Source.
	Source string
}

// Place is a unit's place on a machine.
type Place struct {
	Since   registry.Revision // of two conflicting units the older one stays
	Leaving bool              // it is to be gone, and may still be running
}

// relations is how many a Cluster has.
const relations = 3

// Cluster is the index. The zero value is not usable, New makes one.
type Cluster struct {
	table
	machines map[registry.MachineID]*machine
	units    names
	families map[string]*family
	numbered map[unit.Name][]*member // by Unit.ReplicaOf
	quorums  map[QuorumID][]*member  // sorted by name
	classes  map[string]*class
	blank    *class // of units that nothing is known of yet; it always stays
	masks    map[string]*mask
	taken    map[unit.Name]map[*machine]bool // machines that have their own unit of a name

	startsFirst func(unit.Name) bool            // nil: no unit does
	memberState func(unit.Name) majority.Member // nil: as in a simulation

	conflicts, peers, victims relation
	replacing                 map[*member]bool                // units with Replaces=
	following                 map[*member]bool                // units with MachineOf=
	globals                   map[*member]bool                // units with Global=
	ties                      map[unit.Name]*tie              // what units require, by name; see ties.go
	relative                  int                             // how many of them refer to each unit's own instance
	awaited                   map[unit.Name]int               // units that others are to come after, by how many classes
	absent                    map[unit.Name]map[*machine]bool // machines without a unit that others require
	group                     []*member                       // those that are being decided together
	volumes                   volumes
	probes                    probes
	ports                     map[portKey]*tally
	parked                    map[*class]map[*member]bool // units that wait for something
	limits                    map[string]*setLimit        // by set
	charges                   map[unit.Name]charge        // of the units in those sets
	overlays                  map[unit.Name]*overlay      // by their units
	stale                     map[*overlay]bool           // those with touched machines
	networks                  map[unit.Network]Network

	limitedCarriers int // see Machine.limitsCarrying

	adrift int    // how many units are adrift; see member.adrift
	trial  *trial // while Simulate lets things happen

	pass     int32  // of Plan
	quiet    bool   // only whether there are refusals matters, not what they say
	resting  bool   // all that is to be active counts as active
	buffer   []byte // memory for keys
	room     int    // changes whenever a machine has more or less left
	seated   int    // how often machines got their slots
	listed   int    // when listings were made, by seated
	listings map[problem]listing
	one      []*machine // memory for just
	search   search
}

// member is a unit with its places. There are a million of them, so fields that
// few need are kept apart.
type member struct {
	name     unit.Name
	class    *class
	family   *family
	kin      int32 // its index among the family's members
	decided  int32 // the pass of Plan that decided it
	place    spot  // the only place that most units have; unset if it has no machine
	known    bool  // SetUnit was called for it
	wanted   bool
	changed  bool
	waits    bool // it is parked
	drawn    bool // see Unit
	reached  bool // see Unit
	stopped  bool // see Unit
	updating bool // see Unit
	settling bool // see Unit
	restored bool // see Unit
	handler  bool // see Unit
	failing  bool // see Unit
	renewed  bool // likewise
	runsJob  bool // likewise
	owns     bool // it is known, and not destroyed

	launched, active bool // see Unit
	more             *extras
}

// extras are what few units have.
type extras struct {
	places  map[*machine]*spot // beyond the first
	staying int                // how many of these it is not leaving
	unfit   map[string]string
	running []registry.MachineID
	moveTo  registry.MachineID
	// declined holds the reasons against moveTo from the unit's last decision.
	declined []string
}

// spot is a unit's place on a machine.
type spot struct {
	m       *machine
	since   registry.Revision
	index   int32 // in the machine's units
	leaving bool
}

// New makes an empty index.
func New() *Cluster {
	relate := func(index int, leaving bool) relation {
		return relation{index: index, leaving: leaving, named: map[string]*pattern{}, globs: map[string][]*pattern{}}
	}
	c := &Cluster{
		table:     newTable(),
		room:      1,
		machines:  map[registry.MachineID]*machine{},
		units:     newNames(),
		families:  map[string]*family{},
		numbered:  map[unit.Name][]*member{},
		quorums:   map[QuorumID][]*member{},
		classes:   map[string]*class{},
		masks:     map[string]*mask{},
		taken:     map[unit.Name]map[*machine]bool{},
		conflicts: relate(0, true),
		peers:     relate(1, false),
		victims:   relate(2, false),
		replacing: map[*member]bool{},
		following: map[*member]bool{},
		globals:   map[*member]bool{},
		ties:      map[unit.Name]*tie{},
		awaited:   map[unit.Name]int{},
		absent:    map[unit.Name]map[*machine]bool{},
		volumes:   newVolumes(),
		probes:    newProbes(),
		ports:     map[portKey]*tally{},
		parked:    map[*class]map[*member]bool{},
		limits:    map[string]*setLimit{},
		charges:   map[unit.Name]charge{},
		overlays:  map[unit.Name]*overlay{},
		stale:     map[*overlay]bool{},
		networks:  map[unit.Network]Network{},
	}
	c.blank = c.classOf(wants{})
	return c
}

func (c *Cluster) relations() [relations]*relation {
	return [...]*relation{&c.conflicts, &c.peers, &c.victims}
}

// spots yields a unit's places, in no order.
func (u *member) spots() iter.Seq[*spot] {
	return func(yield func(*spot) bool) {
		if u.place.m != nil && !yield(&u.place) || u.more == nil {
			return
		}
		for _, s := range u.more.places {
			if !yield(s) {
				return
			}
		}
	}
}

// on returns a unit's place on a machine; nil when there is none.
func (u *member) on(m *machine) *spot {
	if u.place.m == m {
		return &u.place
	}
	if u.more != nil {
		return u.more.places[m]
	}
	return nil
}

// extra returns what few units have, to be changed.
func (u *member) extra() *extras {
	if u.more == nil {
		u.more = &extras{}
	}
	return u.more
}

func (u *member) unfit() map[string]string {
	if u.more == nil {
		return nil
	}
	return u.more.unfit
}

// unit returns a unit, which is new when there was none of that name.
func (c *Cluster) unit(name unit.Name) *member {
	u := c.units.get(name)
	if u == nil {
		name = unit.Name(strings.Clone(string(name))) // it may be a part of something larger
		u = &member{name: name, class: c.blank}
		c.blank.refs++
		key := opening(string(name))
		u.family = c.families[key]
		if u.family == nil {
			u.family = &family{key: key}
			c.families[key] = u.family
		}
		u.kin = int32(len(u.family.members))
		u.family.members = append(u.family.members, u)
		c.units.add(u)
	}
	return u
}

// leave drops a unit of which nothing is known any more.
func (c *Cluster) leave(u *member) {
	if u.known || u.place.m != nil || u.more != nil && len(u.more.places) > 0 {
		return
	}
	c.park(u, false)
	delete(c.replacing, u)
	delete(c.following, u)
	delete(c.globals, u)
	c.release(u.class)
	f := u.family
	last := f.members[len(f.members)-1]
	f.members[u.kin], last.kin = last, u.kin
	f.members[len(f.members)-1] = nil
	f.members = f.members[:len(f.members)-1]
	if len(f.members) == 0 {
		delete(c.families, f.key)
	}
	c.units.remove(u.name)
}

// SetUnit makes a unit known or changes what is known of it.
func (c *Cluster) SetUnit(to Unit) { c.setUnit(c.unit(to.Name), &to, c.classOf(to.wants())) }

// SetLike is a faster SetUnit for a unit that differs only by its name from to, which must be
// known as it is.
func (c *Cluster) SetLike(name unit.Name, to *Unit) {
	k := c.units.get(to.Name).class
	k.refs++
	c.setUnit(c.unit(name), to, k)
}

// setUnit takes over a reference to the unit's class k.
func (c *Cluster) setUnit(u *member, to *Unit, k *class) {
	c.adrift -= u.countsAsUnplaced()
	if k == u.class {
		c.release(k)
	} else {
		c.reclass(u, k)
	}
	if !u.known {
		u.known = true
		c.introduce(u)
	}
	c.setOwner(u, !to.Destroyed)
	c.setOverlay(u, to.Overlay)
	u.wanted, u.drawn, u.changed, u.reached, u.stopped = to.Wanted && !to.Overlay, to.Drawn, to.Changed, to.Reached, to.Stopped
	u.updating, u.settling, u.restored, u.handler = to.Updating, to.Settling, to.Restored, to.Handler
	u.failing = to.Failing
	u.renewed = to.Renewed
	u.runsJob = to.RunsJob
	u.serve(to.Launched, to.Active)
	if u.more != nil || len(to.Unfit) > 0 || len(to.Running) > 0 || to.MoveTo != "" {
		e := u.extra()
		e.unfit, e.running, e.moveTo = to.Unfit, to.Running, to.MoveTo
		if len(e.places) == 0 && len(e.unfit) == 0 && len(e.running) == 0 && e.moveTo == "" {
			u.more = nil
		}
	}
	c.adrift += u.countsAsUnplaced()
	if len(c.limits) > 0 {
		c.recharge(u, false)
	}
}

// countsAsUnplaced is 1 for a unit that is to be on one machine and has no place to stay, else 0.
func (u *member) countsAsUnplaced() int {
	if !u.wanted || u.class.options.Global || u.place.m != nil && !u.place.leaving {
		return 0
	}
	for s := range u.spots() {
		if !s.leaving {
			return 0
		}
	}
	return 1
}

// reclass moves a unit to another class.
func (c *Cluster) reclass(u *member, k *class) {
	for s := range u.spots() {
		c.carry(u, *s, -1)
		c.occupy(u, s.m, -1)
		c.use(u, s.m, -1)
		c.useSubjects(u, s.m, -1)
	}
	c.needSubjects(u, false)
	for _, p := range u.class.peers {
		delete(p.followers, u)
	}
	for _, t := range u.class.requires {
		c.bind(u, t, -1)
	}
	waits := u.waits
	c.park(u, false)
	c.reshare(u, k)
	c.renumber(u, k)
	c.rejoin(u, k)
	c.release(u.class)
	u.class = k
	c.needSubjects(u, true)
	c.park(u, waits)
	for _, t := range k.requires {
		c.bind(u, t, 1)
	}
	for _, p := range k.peers {
		if p.followers == nil {
			p.followers = map[*member]bool{}
		}
		p.followers[u] = true
	}
	setMember(c.replacing, u, len(k.victims) > 0)
	setMember(c.following, u, len(k.peers) > 0)
	setMember(c.globals, u, k.options.Global)
	for s := range u.spots() {
		c.carry(u, *s, 1)
		c.occupy(u, s.m, 1)
		c.use(u, s.m, 1)
		c.useSubjects(u, s.m, 1)
	}
}

func setMember(set map[*member]bool, u *member, in bool) {
	if in {
		set[u] = true
	} else {
		delete(set, u)
	}
}

// DropUnit forgets a unit; its places stay until they are taken away.
func (c *Cluster) DropUnit(name unit.Name) {
	if u := c.units.get(name); u != nil {
		c.SetUnit(Unit{Name: name, Destroyed: true})
		u.known = false
		c.leave(u)
	}
}

// Put places a unit on a machine, or changes its place there.
func (c *Cluster) Put(id registry.MachineID, name unit.Name, p Place) {
	u := c.unit(name)
	c.put(c.machine(id), u, p)
	if len(c.limits) > 0 {
		c.recharge(u, !p.Leaving)
	}
}

func (c *Cluster) put(m *machine, u *member, p Place) {
	c.adrift -= u.countsAsUnplaced()
	s := u.on(m)
	if s != nil {
		c.count(u, *s, -1)
	} else {
		s = &u.place
		if u.place.m != nil {
			e := u.extra()
			if e.places == nil {
				e.places = map[*machine]*spot{}
			}
			s = &spot{}
			e.places[m] = s
		}
		s.m, s.index = m, int32(len(m.units))
		m.units = append(m.units, u)
	}
	s.since, s.leaving = p.Since, p.Leaving
	c.count(u, *s, 1)
	c.adrift += u.countsAsUnplaced()
}

// SetSince says since when a unit has had its place on a machine. It returns false
// when it has none there.
func (c *Cluster) SetSince(id registry.MachineID, name unit.Name, since registry.Revision) bool {
	m, u := c.machines[id], c.units.get(name)
	if m == nil || u == nil {
		return false
	}
	s := u.on(m)
	if s != nil {
		s.since = since
	}
	return s != nil
}

// Remove takes a unit's place on a machine away.
func (c *Cluster) Remove(id registry.MachineID, name unit.Name) {
	m, u := c.machines[id], c.units.get(name)
	if m == nil || u == nil {
		return
	}
	s := u.on(m)
	if s == nil {
		return
	}
	c.adrift -= u.countsAsUnplaced()
	c.count(u, *s, -1)
	last := m.units[len(m.units)-1]
	last.on(m).index, m.units[s.index] = s.index, last
	m.units[len(m.units)-1] = nil
	m.units = m.units[:len(m.units)-1]
	if s == &u.place {
		*s = spot{}
	} else {
		delete(u.more.places, m)
	}
	c.adrift += u.countsAsUnplaced()
	if len(c.limits) > 0 {
		c.recharge(u, false)
	}
	c.forget(m)
	c.leave(u)
}

// count adds what a unit's place means for others, or subtracts it.
func (c *Cluster) count(u *member, s spot, by int) {
	if !s.leaving {
		if s.m != u.place.m {
			u.more.staying += by
		}
		s.m.load += by
		if s.m.registered && s.m.slot >= 0 {
			c.load.put(s.m.slot, int32(s.m.load))
		}
	}
	if !u.owns {
		s.m.destroyed += by
	}
	c.use(u, s.m, by)
	c.useSubjects(u, s.m, by)
	c.occupy(u, s.m, by)
	c.tally(u, s, by)
}

// tally counts a unit where it is placed in the patterns it matches and carries.
// Where the machine has no slot yet, seat does it.
func (c *Cluster) tally(u *member, s spot, by int) {
	if s.m.slot < 0 {
		return
	}
	c.carry(u, s, by)
	c.scatterAll(u, s, by)
	var few [8]*pattern
	for _, r := range c.relations() {
		if s.leaving && !r.leaving || r.empty() {
			continue
		}
		for _, p := range r.of(u, few[:0]) {
			if !p.fresh {
				p.matching.change(s.m.slot, by)
			}
		}
	}
}

// carry adds what a unit's file says about other units, on the machine where it is placed.
func (c *Cluster) carry(u *member, s spot, by int) {
	if s.m.slot < 0 {
		return
	}
	for _, p := range u.class.conflicts {
		p.carrying.change(s.m.slot, by)
	}
	if s.leaving {
		return
	}
	for _, p := range u.class.victims {
		p.carrying.change(s.m.slot, by)
	}
	c.countMember(u, s.m, by)
}

// OnSeveral says that the unit may have a copy on any number of machines.
func (u Unit) OnSeveral() bool { return u.Options.Global || u.Overlay }

// TakesUp says whether to, the same unit as it is now, keeps others off its
// machine differently from u.
func (u Unit) TakesUp(to Unit) bool {
	return u.Needs != to.Needs || !slices.Equal(u.Ports, to.Ports) ||
		!slices.Equal(u.Options.Conflicts, to.Options.Conflicts) || !slices.Equal(u.Options.Replaces, to.Options.Replaces)
}
