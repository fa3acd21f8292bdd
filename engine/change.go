package engine

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// change is what is written together or not at all.
type change struct {
	unit    unit.Name          // empty for files
	machine registry.MachineID // the one it is for; empty for none
	guards  []registry.Guard
	ops     []registry.Op
	leaves  registry.MachineID // where it was; empty unless it moves
	note    string             // for the log
	reason  string
}

func (c *change) guard(key string, modified registry.Revision) {
	c.guards = append(c.guards, registry.Guard{Key: key, Modified: modified})
}

func (c *change) put(key string, m registry.Message, modified registry.Revision) {
	c.guard(key, modified)
	c.ops = append(c.ops, registry.Op{Key: key, Value: registry.Encode(m)})
}

// place writes an assignment where there is none. Only leaders write them, and this
// one has seen all that was written before it, or fenced it off, so the leader's
// guard is enough. With half as many guards, batches can be twice as large.
func (c *change) place(id registry.MachineID, name unit.Name, a *registry.Assignment) {
	c.ops = append(c.ops, registry.Op{Key: registry.AssignmentKey(id, name), Value: registry.Encode(a)})
}

func (c *change) delete(key string, modified registry.Revision) {
	c.guard(key, modified)
	c.ops = append(c.ops, registry.Op{Delete: registry.Single(key)})
}

func (c change) String() string {
	return fmt.Sprintf("%s %s %s", c.note, c.unit, c.machine.Short())
}

// changesOf returns what has to be written about a unit, given where it is to be.
func (x *index) changesOf(u *unitEntry, d placement.Decision) []change {
	for _, c := range []change{x.finish(u), x.keepTrigger(u)} {
		if len(c.ops) > 0 {
			return []change{c} // it is decided again once that is seen
		}
	}
	var changes []change
	add := func(c change) {
		if len(c.ops) > 0 {
			c.unit = u.name
			changes = append(changes, c)
		}
	}
	d, returns := x.beforeReturn(u, d)
	if u.rec != nil && x.trouble[u.name] == "" && !returns {
		main := change{note: "unit decided", reason: d.Reason}
		waits := d.Unplaceable || x.awaitsEnd(u, d) || x.awaitsPredecessor(u, d) || x.unheardFor(u) != "" || x.staysAsChanged(u, d) != ""
		for _, id := range d.On {
			if waits {
				break
			}
			x.putOn(u, id, &main)
			if len(d.On) > 1 {
				add(x.guarded(u, main))
				main = change{note: main.note, reason: d.Reason}
			}
		}
		for _, id := range d.Off {
			x.takeOff(u, id, &main)
			if len(d.Off) > 1 {
				add(x.guarded(u, main))
				main = change{note: main.note, reason: d.Reason}
			}
		}
		x.pend(u, x.pendingOf(u, d), &main)
		if !waits {
			x.grant(u, d, &main)
		}
		add(x.guarded(u, main))
		add(x.noteImages(u))
	} else if trouble := x.trouble[u.name]; trouble != "" && x.wanted(u) {
		c := change{note: "unit can't be decided", reason: trouble}
		x.pend(u, &registry.Pending{Version: registry.RecordVersion, Generation: u.rec.GetGeneration(), Text: trouble}, &c)
		add(x.guarded(u, c))
	}
	if u.modified == 0 && u.pended != 0 {
		c := change{note: "pending record collected"}
		c.guard(registry.UnitKey(u.name), 0)
		c.delete(registry.PendingKey(u.name), u.pended)
		add(c)
	}
	for _, id := range u.machines() {
		add(x.cleanUp(u, id, d))
	}
	if u.rec.GetTarget() == registry.Target_GONE && len(u.assigned) == 0 && !u.evidence() && x.unheardFor(u) == "" {
		c := change{note: "unit destroyed"}
		c.delete(registry.UnitKey(u.name), u.modified)
		if u.pended != 0 {
			c.delete(registry.PendingKey(u.name), u.pended)
		}
		changes = slices.DeleteFunc(changes, func(other change) bool { return other.touches(registry.PendingKey(u.name)) })
		add(c)
	}
	return changes
}

// beforeReturn removes from a decision the machines that still have to stop the unit and are
// to get it again. An agent carries out a generation once: told to run a generation that it
// is just stopping, it would leave the unit stopped. So the stop has to finish first. Until
// then the unit also stays as it is on other machines.
func (x *index) beforeReturn(u *unitEntry, d placement.Decision) (now placement.Decision, returns bool) {
	on := slices.DeleteFunc(slices.Clone(d.On), func(id registry.MachineID) bool {
		a := u.assigned.at(id)
		return a.GetTarget() == registry.Target_GONE && (a.Generation >= u.rec.GetGeneration() || x.waiting(u, id) != nil)
	})
	if len(on) == 0 && len(d.On) > 0 {
		d.Off, returns = nil, true
	}
	d.On = on
	return d, returns
}

func (c *change) touches(key string) bool {
	return slices.ContainsFunc(c.ops, func(op registry.Op) bool { return op.Key == key || op.Delete.From == key })
}

// guarded adds the condition that the unit's record is still the one decided on.
func (x *index) guarded(u *unitEntry, c change) change {
	if len(c.ops) > 0 {
		c.guard(registry.UnitKey(u.name), u.modified)
	}
	return c
}

// machines lists where the unit is assigned or observed, sorted.
func (u *unitEntry) machines() []registry.MachineID {
	ids := make([]registry.MachineID, 0, len(u.assigned)+len(u.observed))
	for id := range u.assigned.all() {
		ids = append(ids, id)
	}
	for id := range u.observed.all() {
		if _, ok := u.assigned.get(id); !ok {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// evidence says that some machine may still have the unit.
func (u *unitEntry) evidence() bool {
	for _, o := range u.observed.all() {
		if o.Observed != nil && !o.Gone {
			return true
		}
	}
	return false
}

// putOn writes the assignment of u to a machine, if it is not as it should be.
func (x *index) putOn(u *unitEntry, id registry.MachineID, c *change) {
	want := &registry.Assignment{
		Version: registry.RecordVersion, File: x.textFor(u, id), Target: x.targetOn(u, id),
		Generation: u.rec.Generation, RestartGeneration: u.rec.RestartGeneration,
		Global:       x.cluster.Unit(u.name).Options.Global || x.isLent(u),
		AllowUnknown: u.rec.AllowUnknown, VerifiedBy: u.rec.VerifiedBy,
		Secrets: u.rec.Secrets, Images: registry.Pinned(u.rec),
	}
	u.carryTimer(id, want)
	has := u.assigned.at(id)
	want.ReloadGeneration = reloadFor(has.Assignment, want)
	if before := x.waiting(u, id); before != nil {
		want = before
	}
	if has.Assignment != nil && proto.Equal(has.Assignment, want) {
		return
	}
	switch {
	case has.modified == 0:
		c.note = "unit placed"
	case has.GetTarget() == registry.Target_GONE:
		c.note = "unit placed again"
	case sameOrders(has.Assignment, want):
		c.note = "assignment completed" // with what the machine found out, such as an image's digest
	default:
		c.note = "assignment updated"
	}
	c.machine = id
	if has.modified == 0 {
		c.place(id, u.name, want)
		return
	}
	c.put(registry.AssignmentKey(id, u.name), want, has.modified)
}

// sameOrders says whether two assignments tell a machine to do the same.
func sameOrders(a, b *registry.Assignment) bool {
	return a.GetFile() == b.GetFile() && a.GetTarget() == b.GetTarget() && a.GetGeneration() == b.GetGeneration() &&
		a.GetRestartGeneration() == b.GetRestartGeneration() && a.GetReloadGeneration() == b.GetReloadGeneration()
}

// takeOff writes that a machine is to stop u. A machine that is down can't; its
// assignment is taken away, on condition that it is still down. If it comes back with
// u running, that copy is unclaimed. A unit also does not leave because of a drain
// that has ended by the time this is written.
func (x *index) takeOff(u *unitEntry, id registry.MachineID, c *change) {
	has, m := u.assigned.at(id), x.machine(id)
	c.machine = cmp.Or(c.machine, id)
	if c.note = "unit taken off"; len(c.ops) > 0 {
		c.note, c.leaves = "unit moved", id
	}
	wanted := x.wanted(u)
	if wanted && m.registered() {
		x.guardUnmadeVolumes(u, id, c)
	}
	switch {
	case !m.registered():
		c.delete(registry.AssignmentKey(id, u.name), has.modified)
		c.guard(registry.MachineKey(id), 0)
	case m.known.State == placement.Lost && wanted:
		c.delete(registry.AssignmentKey(id, u.name), has.modified)
		c.guard(registry.AliveKey(id), 0)
	default:
		c.put(registry.AssignmentKey(id, u.name), x.gone(u), has.modified)
		if m.known.Drained && wanted {
			c.guard(registry.SettingsKey(id), m.set)
			c.guard(registry.RebootKey(id), m.reboot.modified)
		}
	}
}

// textFor is the text of a unit that a machine is told to have: the one that it has, if the
// new one makes no difference there, until the unit restarts anyway.
func (x *index) textFor(u *unitEntry, id registry.MachineID) string {
	a := u.assigned.at(id)
	if a.Assignment == nil || a.leaving() || a.RestartGeneration < u.rec.RestartGeneration || !x.alike(a.File, u.rec.File) {
		return u.rec.File
	}
	return a.File
}

func (x *index) gone(u *unitEntry) *registry.Assignment {
	return &registry.Assignment{
		Version: registry.RecordVersion, File: u.rec.File, Target: registry.Target_GONE, Generation: u.rec.Generation,
		TimerMoves: u.isTimer() && x.wanted(u),
	}
}

// cleanUp returns what has to be written about what is left of u on a machine
// where it is not to be.
func (x *index) cleanUp(u *unitEntry, id registry.MachineID, d placement.Decision) change {
	a, assigned := u.assigned.get(id)
	o, observed := u.observed.get(id)
	m := x.machine(id)
	c := change{machine: id}
	if slices.Contains(d.On, id) || slices.Contains(d.Off, id) {
		return c
	}
	switch {
	case assigned && !m.registered():
		c.note = "assignment to a removed machine taken away"
		c.guard(registry.MachineKey(id), 0)
		c.delete(registry.AssignmentKey(id, u.name), a.modified)
	case assigned && a.GetTarget() == registry.Target_GONE && o.GetGone() && o.Generation >= a.Generation:
		c.note = "unit is gone"
		c.delete(registry.AssignmentKey(id, u.name), a.modified)
		c.delete(registry.ObservedKey(id, u.name), o.modified)
	case assigned || !observed:
	case !m.registered() && !m.living:
		c.note = "observation of a removed machine collected"
		c.guard(registry.MachineKey(id), 0)
		c.delete(registry.ObservedKey(id, u.name), o.modified)
	case o.Observed == nil || !m.living || !m.registered():
	case o.Incarnation != m.alive.GetIncarnation() || !holdsUnit(o):
		c.note = "observation of the past collected"
		c.delete(registry.ObservedKey(id, u.name), o.modified)
	case x.unneeded(u, id, d):
		c.note, c.reason = "unclaimed unit taken off", "the registry knows better"
		c.put(registry.AssignmentKey(id, u.name), x.gone(u), 0)
		return x.guarded(u, c)
	}
	return c
}

// holdsUnit says whether the machine has the unit, in an observation without
// an assignment.
func holdsUnit(o observation) bool {
	if rule, _, _ := registry.CutRefusal(o.Reason); rule == registry.RuleNameTaken || o.Gone {
		return false
	}
	return o.Unclaimed || o.Load == "loaded" || o.Active != "" && o.Active != "inactive" && o.Active != "failed"
}

// unneeded says whether it is known for certain that an unclaimed unit does not
// belong on a machine: nobody wants it, or it runs where it should.
func (x *index) unneeded(u *unitEntry, id registry.MachineID, d placement.Decision) bool {
	ordered := u.modified > x.identity.restored // otherwise it may have been started, or changed, since the backup
	switch {
	case u.rec == nil || x.trouble[u.name] != "":
		return false
	case !x.wanted(u):
		return ordered
	case x.cluster.Unit(u.name).Options.Global:
		return ordered && x.machines[id].known.State == placement.Ready
	case len(d.On) != 1 || d.On[0] == id:
		return false
	}
	if x.cluster.Unit(u.name).Options.Fencing > unit.FencingNone {
		return true // its new machine waits until it is gone here
	}
	return (ordered || x.alike(u.observed.at(id).File, u.rec.File)) && x.confirmed(u, d.On[0])
}

// confirmed says whether a machine has done what it was assigned about u.
func (x *index) confirmed(u *unitEntry, id registry.MachineID) bool {
	a, o := u.assigned.at(id), u.observed.at(id)
	if a.Assignment == nil || !x.counts(id, o) || o.Generation < a.Generation || o.Reason != "" {
		return false
	}
	if !x.alike(o.File, a.File) { // an older leader sends a new text even if the machine needn't take it
		return false
	}
	switch a.Target {
	case registry.Target_LOADED:
		return true
	case registry.Target_LAUNCHED:
		return o.Active == "active" || o.Active == "reloading" || o.Active == "inactive" && o.Result == "success"
	}
	return false
}

// refusedMax is how many machines one refusal names in its record. The others
// are counted: a record that names a cluster's machines would be written, and
// sent to all followers, for each unit that waits. Explain names all of them.
const refusedMax = 20

// pendingOf returns why a unit is not where it should be; nil when it is.
func (x *index) pendingOf(u *unitEntry, d placement.Decision) *registry.Pending {
	p := &registry.Pending{Version: registry.RecordVersion, Generation: u.rec.GetGeneration()}
	if u.rec.GetRollout() != nil && x.fileNow(u, x.cluster.Unit(u.name)) != unit.Hash(u.rec.File) {
		p.Generation = x.before(u).Generation // the result of its new version isn't known yet
	}
	unheard := cmp.Or(x.unheardFor(u), x.staysAsChanged(u, d))
	switch {
	case !x.wanted(u):
		return nil
	case len(d.On) == 1 && unheard != "":
		p.Text = unheard
		return p
	case len(d.On) == 1 && x.machine(d.On[0]).braked:
		m := x.machine(d.On[0])
		p.Text = fmt.Sprintf("%s %s, as are too many others: nothing moves until machines return, or you confirm that they are dead with clusterctl machine confirm-dead",
			m.name(), m.known.Why)
		return p
	case len(d.On) == 1 && x.heldText(u) != "":
		p.Text = x.heldText(u)
		return p
	case len(d.On) > 0 && len(d.Refusals) == 0:
		return nil
	}
	p.Text = x.cluster.Explain(d.Refusals)
	unfit := func(r placement.Refusal) bool {
		return placement.KeepsOld(r.Rule) && slices.Contains(r.Machines, d.On[0]) || r.Rule == placement.RuleData
	}
	if d.Unplaceable {
		p.Text, p.KeepsVersion = registry.PendingKeepsVersion+p.Text, true
	} else if len(d.On) == 1 && !slices.ContainsFunc(d.Refusals, unfit) { // a unit that is unfit there stays as it is
		p.Text, p.Blocker = registry.PendingShouldLeave+x.machine(d.On[0]).name()+registry.PendingBut+p.Text, p.Text
	}
	if len(d.On) > 0 && slices.ContainsFunc(d.Refusals, func(r placement.Refusal) bool { return r.Rule == placement.RuleMachineID }) {
		p.Blocker = cmp.Or(pinned(x.cluster, u.name), p.Blocker)
	}
	p.Refusals = refusals(d.Refusals)
	return p
}

// pinned says which MachineID= keeps a unit on its machine: its own, or that of a unit that it goes with.
func pinned(c *placement.Cluster, name unit.Name) string {
	if pin := c.Unit(name).Options.MachineID; pin != "" {
		return registry.PinnedBlocker(pin)
	}
	for _, other := range c.Group(name) {
		if pin := c.Unit(other).Options.MachineID; pin != "" {
			return registry.PinnedBlocker(pin) + ", for " + string(other)
		}
	}
	return ""
}

func refusals(said []placement.Refusal) []*registry.Refusal {
	var all []*registry.Refusal
	for _, r := range said {
		refusal := &registry.Refusal{Rule: r.Rule, Detail: r.Detail}
		named := r.Machines[:min(len(r.Machines), refusedMax)]
		for _, id := range named {
			refusal.Machines = append(refusal.Machines, string(id))
		}
		refusal.Others = uint32(len(r.Machines) - len(named))
		all = append(all, refusal)
	}
	return all
}

// pend writes a unit's pending record, or takes it away, if that changes it.
func (x *index) pend(u *unitEntry, want *registry.Pending, c *change) {
	key := registry.PendingKey(u.name)
	switch {
	case want == nil && u.pended != 0:
		c.delete(key, u.pended)
	case want != nil && (u.pending == nil || !proto.Equal(u.pending, want)):
		if len(c.ops) == 0 {
			c.note, c.reason = "unit pending", want.Text
		}
		c.put(key, want, u.pended)
	}
}
