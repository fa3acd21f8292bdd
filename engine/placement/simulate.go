package placement

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Scenario is what might happen.
type Scenario struct {
	Lose   []registry.MachineID // their units move, and they are not there
	Forget []registry.MachineID // they are removed from the cluster, and their volumes with them
	Cordon []registry.MachineID // they take no new units
	Drain  []registry.MachineID // they take none, and those they have move if they can
	Change []Change             // of machines only: SetMetadata, RemoveMetadata, Uncordon, EndDrain and their like
	Remove []unit.Name          // no longer wanted
	Add    []Unit               // wanted, whether or not they are known yet
	// More yields further units like those of Add, which would take 800 bytes for each; nil: none.
	More iter.Seq[Unit]
	// Found is what machines have of the paths and devices that have no probe.
	Found map[string]map[registry.MachineID]registry.Finding

	unattended bool // see SimulateLoss
}

// Outcome is the result of a Scenario.
type Outcome struct {
	Moves   []Move    // by unit
	Pending []Pending // by unit, the affected units that would not be where they should be
	Quorums []Quorum  // the stores of the added units
}

// Move is a unit's change of place. From is empty for what is new, To for what
// goes or finds no place.
type Move struct {
	Unit     unit.Name
	From, To []registry.MachineID
	Reason   string
	DataLeft []Directory // that stay behind
	Standby  []string    // its volumes whose standby copies take over from a lost machine
	// SharedPort says which port another unit may have on its new machine; empty: none.
	SharedPort string
}

// Pending is a unit that would not be where it should be.
type Pending struct {
	Unit     unit.Name
	Before   bool                 // it is so already
	On       []registry.MachineID // where it would be, though it should not
	Refusals []Refusal
	Text     string
}

// roundsMax bounds how often a scenario is planned: what leaves a machine makes
// room for others, which may in turn make room.
const roundsMax = 20

// Simulate returns the result of a scenario once everything has settled. It
// applies the scenario here, decides with Plan, and undoes all of it: meanwhile
// nobody else may use the cluster. Its cost depends on how many units the
// scenario moves, and how many wait.
func (c *Cluster) Simulate(s Scenario) Outcome {
	o, _ := c.SimulateUnless(s, nil)
	return o
}

// SimulateUnless does the same for callers that can't wait long. It asks tooMuch
// again and again, with how many units are concerned so far, and gives up when told
// so: then done is false, and all is as it was.
func (c *Cluster) SimulateUnless(s Scenario, tooMuch func(units int) bool) (o Outcome, done bool) {
	c.settle()
	t := &trial{c: c, tooMuch: tooMuch, machines: map[registry.MachineID]Machine{}, units: map[unit.Name]*original{}, left: map[unit.Name][]Directory{}}
	for subject, on := range s.Found {
		if c.probes.asked[subject] == nil {
			c.probes.asked[subject] = &probe{given: on}
			defer delete(c.probes.asked, subject)
		}
	}
	c.trial, c.resting = t, true
	o, done = t.run(s)
	c.trial, c.resting = nil, false
	t.undo()
	for i, p := range o.Pending {
		u := c.units.get(p.Unit)
		o.Pending[i].Before = u != nil && u.known && u.wanted && !c.content(u)
	}
	return o, done
}

// run lets a scenario happen and all come to rest.
func (t *trial) run(s Scenario) (o Outcome, done bool) {
	c := t.c
	todo, waiting := map[unit.Name]bool{}, []*member(nil)
	if !s.unattended {
		todo, waiting = c.restless()
	}
	if t.gaveUp(len(todo) + len(waiting)) {
		return Outcome{}, false
	}
	t.happen(s, todo)
	if s.unattended {
		maps.DeleteFunc(todo, func(name unit.Name, _ bool) bool { return c.IsGlobal(name) || !c.Wanted(name) })
	}
	reasons := map[unit.Name]string{}
	refused := map[unit.Name][]Refusal{}
	for round := range roundsMax {
		for _, u := range waiting {
			if t.gaveUp(len(todo)) {
				return Outcome{}, false
			}
			if !todo[u.name] && c.content(u) {
				todo[u.name] = true
			}
		}
		if t.gaveUp(len(todo)) {
			return Outcome{}, false
		}
		moved := false
		for _, d := range c.Plan(slices.Collect(maps.Keys(todo))) {
			if todo[d.Unit] = true; len(d.Refusals) > 0 {
				refused[d.Unit] = d.Refusals
			} else {
				delete(refused, d.Unit)
			}
			if d.Reason != "" {
				reasons[d.Unit], moved = d.Reason, true
			}
			moved = moved || len(d.Off) > 0
		}
		if !moved && !t.handOn(refused) {
			break
		}
		c.finish(todo, round)
	}
	if t.gaveUp(len(todo)) {
		return Outcome{}, false
	}
	return t.compare(reasons, refused), true
}

// trial is what machines and units were before a scenario touched them.
type trial struct {
	c        *Cluster
	tooMuch  func(units int) bool // see SimulateUnless
	over     bool                 // tooMuch has said yes
	machines map[registry.MachineID]Machine
	units    map[unit.Name]*original
	left     map[unit.Name][]Directory // by the unit's last move
	onward   map[string]*volume        // where replicated volumes go from a standby that can't run their units
	members  []unit.Name               // the added units that are members of stores

	lost map[string]map[registry.MachineID]lostLocation // as it was; nil: the scenario has not changed it
}

// noteLeft keeps the directories that a move leaves behind. Outside a simulation t is nil.
func (t *trial) noteLeft(name unit.Name, left []Directory) {
	if t != nil && (left != nil || t.left[name] != nil) {
		t.left[name] = left
	}
}

// original is what a unit was. A scenario may concern all units, so it is kept small.
type original struct {
	member  // a copy, with its own extras; its class may be released meanwhile, but doesn't change
	overlay bool
	charge  charge
	places  map[registry.MachineID]Place // nil if it had none
}

// gaveUp asks whether a trial that concerns so many units is too much. Once true,
// it stays true.
func (t *trial) gaveUp(units int) bool {
	if t == nil || t.tooMuch == nil { // there is no trial, or no time limit
		return false
	}
	t.over = t.over || t.tooMuch(units)
	return t.over
}

// touch remembers a unit that is about to be changed.
func (t *trial) touch(u *member) {
	if _, ok := t.units[u.name]; ok {
		return
	}
	was := &original{member: *u, overlay: t.c.IsOverlay(u.name), charge: t.c.charges[u.name]}
	if u.more != nil {
		was.more = new(*u.more)
	}
	if u.place.m != nil || u.more != nil {
		was.places = t.c.Places(u.name)
	}
	t.units[u.name] = was
}

// undo makes all as it was.
func (t *trial) undo() {
	if t.lost != nil {
		t.c.volumes.lost = t.lost
	}
	for _, was := range t.machines {
		t.c.SetMachine(was)
	}
	for name, was := range t.units {
		t.c.restore(t.c.unit(name), was.places)
		if was.known {
			t.c.SetUnit(was.asUnit(was.overlay))
		} else {
			t.c.DropUnit(name)
		}
		t.c.setCharge(name, was.charge)
		if u := t.c.units.get(name); u != nil {
			t.c.park(u, was.waits)
			if u.more != nil {
				u.more.declined = was.extra().declined
			}
		}
	}
}

// restless returns the units that any change of the machines may concern: those
// that are to be everywhere or are about to be decided anyway, and those that
// wait for a better place.
func (c *Cluster) restless() (todo map[unit.Name]bool, waiting []*member) {
	todo = map[unit.Name]bool{}
	for u := range c.globals {
		if u.wanted {
			todo[u.name] = true
		}
	}
	for slot := range c.registered.all() {
		if m := c.bySlot[slot]; m.State == Lost || m.Drained {
			for _, u := range m.units {
				todo[u.name] = true
			}
		}
	}
	adrift := 0
	for _, units := range c.parked {
		for u := range units {
			if adrift += u.countsAsUnplaced(); u.wanted {
				waiting = append(waiting, u)
			}
		}
	}
	if adrift == c.adrift {
		return todo, waiting
	}
	for u := range c.units.all() { // another engine decides, or there was no time yet
		if u.countsAsUnplaced() > 0 && !u.waits {
			waiting = append(waiting, u)
		}
	}
	return todo, waiting
}

// happen makes a scenario true, and adds the units it concerns.
func (t *trial) happen(s Scenario, todo map[unit.Name]bool) {
	c := t.c
	change := func(ids []registry.MachineID, to func(m *Machine)) {
		for _, id := range ids {
			m := c.machines[id]
			if m == nil || !m.registered || t.gaveUp(len(todo)) {
				continue
			}
			if _, ok := t.machines[id]; !ok {
				t.machines[id] = m.Machine
			}
			now := m.Machine
			to(&now)
			c.SetMachine(now)
			for _, u := range m.units {
				todo[u.name] = true
			}
		}
	}
	change(s.Lose, s.lose)
	change(s.Cordon, func(m *Machine) { m.Cordoned = true })
	change(s.Drain, func(m *Machine) { m.Drained = true })
	for _, ch := range s.Change {
		change([]registry.MachineID{ch.Machine}, func(m *Machine) { *m = ch.machine(*m) })
	}
	change(s.Forget, func(*Machine) {})
	for _, id := range s.Forget {
		if _, remembered := t.machines[id]; remembered {
			t.loseData(id)
			c.unregister(c.machines[id])
		}
	}
	set := func(u Unit, wanted bool) {
		t.touch(c.unit(u.Name))
		u.Wanted, u.Set = wanted, c.setOf(u)
		if !wanted {
			u.Membership = Membership{}
		} else if u.Membership.Quorum.Name != "" {
			t.members = append(t.members, u.Name)
		}
		if u.Overlay != c.IsOverlay(u.Name) {
			for _, name := range c.Requiring(u.Name) {
				todo[name] = true
			}
		}
		c.SetUnit(u)
		c.settleCharge(c.unit(u.Name))
		todo[u.Name] = true
	}
	for _, name := range s.Remove {
		set(c.Unit(name), false)
	}
	for _, u := range s.Add {
		set(u, true)
	}
	if s.More != nil {
		for u := range s.More {
			set(u, true)
		}
	}
}

// finish removes the units that are leaving, and dates those that came in this
// round, so that what comes later is newer than they are.
func (c *Cluster) finish(todo map[unit.Name]bool, round int) {
	for name := range todo {
		if u := c.units.get(name); u != nil && c.trial != nil {
			c.trial.touch(u)
		}
		for id, place := range c.Places(name) {
			switch {
			case place.Since == newest && !place.Leaving:
				c.Put(id, name, Place{Since: newest - roundsMax + registry.Revision(round)})
			case place.Leaving && c.machines[id].registered: // otherwise it is in nobody's way
				c.Remove(id, name)
			}
		}
	}
}

// compare says how the units' places differ from what they were.
func (t *trial) compare(reasons map[unit.Name]string, refused map[unit.Name][]Refusal) Outcome {
	o := Outcome{Moves: slices.Grow([]Move(nil), len(reasons))}
	for name, was := range t.units {
		to := t.c.PlacedOn(name)
		if from := was.placedOn(); !slices.Equal(from, to) {
			o.Moves = append(o.Moves, Move{
				Unit: name, From: from, To: to, Reason: reasons[name], DataLeft: t.left[name],
				Standby: t.c.takenOver(name), SharedPort: t.c.sharedPort(name),
			})
		}
		if said := refused[name]; len(said) > 0 || t.c.Unit(name).Wanted && len(to) == 0 {
			o.Pending = append(o.Pending, Pending{Unit: name, On: to, Refusals: said, Text: t.c.Explain(said)})
		}
	}
	o.Quorums = t.c.QuorumsOf(t.members...)
	slices.SortFunc(o.Moves, func(a, b Move) int { return cmp.Compare(a.Unit, b.Unit) })
	slices.SortFunc(o.Pending, func(a, b Pending) int { return cmp.Compare(a.Unit, b.Unit) })
	return o
}

// placed are the machines that it was on and not leaving, sorted.
func (was *original) placedOn() []registry.MachineID {
	var ids []registry.MachineID
	for id, p := range was.places {
		if !p.Leaving {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}
