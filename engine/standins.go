package engine

import (
	"maps"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/rollout"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/standin"
)

// standIns keeps a copy serving while a unit that starts first is restarted on its machine; see
// [rollout.Handover]. A stand-in is only an assignment and a file, from which any leader can
// continue. The maps hold only the units that have a stand-in now.
type standIns struct {
	cluster  *placement.Cluster
	records  *records
	queue    *queue
	machines *machines
	files    *files

	now      time.Time                   // of this pass
	of       map[unit.Name]bool          // the units whose stand-ins have records
	serving  map[unitCopy]servingRun     // of these units, and of their stand-ins
	reserved map[unitCopy]unit.Resources // for the stand-ins of this pass, which placement doesn't know yet
}

// servingRun is since when a run is seen to serve.
type servingRun struct {
	generation uint64
	start      int64
	since      time.Time
	due        time.Time // when it is proven; zero: it is
}

// backSettleMax limits UpdateSettle= in a rollback, during which a bad version may get calls.
const backSettleMax = time.Second

func newStandIns(cluster *placement.Cluster, records *records, queue *queue, machines *machines, files *files) *standIns {
	return &standIns{
		cluster: cluster, records: records, queue: queue, machines: machines, files: files,
		of: map[unit.Name]bool{}, serving: map[unitCopy]servingRun{}, reserved: map[unitCopy]unit.Resources{},
	}
}

// standsInFor returns the unit that u is the stand-in of.
func (u *unitEntry) standsInFor() (unit.Name, bool) {
	name, is := u.name.StandsInFor()
	return name, is && u.modified == 0
}

// note has a unit and its stand-in decided together, and tells placement what a stand-in needs.
func (ss *standIns) note(u *unitEntry, to *placement.Unit) {
	name, is := u.standsInFor()
	if !is {
		if ss.of[u.name] {
			ss.queue.mark(u.name.StandIn())
		}
		return
	}
	ss.queue.mark(name)
	if setMember(ss.of, name, !u.nothing()); u.nothing() {
		maps.DeleteFunc(ss.serving, func(c unitCopy, _ servingRun) bool { return c.unit == name || c.unit == u.name })
	}
	for _, a := range u.assigned.all() {
		if asks, err := ss.files.demandsOf(u, unit.Hash(a.GetFile()), placement.Unit{}); err == nil {
			to.Needs = asks.needs
		}
	}
}

// wake begins a pass. It marks the copies that are proven by now.
func (ss *standIns) wake(now time.Time) {
	ss.now = now
	clear(ss.reserved)
	for c, run := range ss.serving {
		if !run.due.IsZero() && !now.Before(run.due) {
			run.due = time.Time{}
			ss.serving[c] = run
			ss.queue.mark(c.unit)
		}
	}
}

// deadline is when the next copy is proven; zero: none is waited for.
func (ss *standIns) deadline() (next time.Time) {
	for _, run := range ss.serving {
		next = earlier(next, run.due)
	}
	return next
}

// resume is called when this engine is elected. It watches all copies anew.
func (ss *standIns) resume() {
	clear(ss.serving)
	maps.Copy(ss.queue.dirty, ss.of)
}

// pause is called when another engine decides from now on.
func (ss *standIns) pause() {
	ss.now = time.Time{}
	clear(ss.serving)
}

// current returns a unit's stand-in, if it has the generation that the unit has yet to get on a machine.
func (ss *standIns) current(u *unitEntry, id registry.MachineID) *unitEntry {
	if !ss.of[u.name] {
		return nil
	}
	s := ss.records.unit(u.name.StandIn())
	if a := s.assigned.at(id); a.live() && a.Generation == u.rec.GetGeneration() && u.assigned.at(id).GetGeneration() < a.Generation {
		return s
	}
	return nil
}

// spared says that only a stand-in has had a unit's new version, so that its rollback needs no restart.
func (ss *standIns) spared(u *unitEntry) bool {
	before := u.rec.Rollout.Before
	for id, a := range u.assigned.all() {
		sameImages := len(a.GetImages()) == 0 || maps.Equal(a.Images, before.Images)
		if ss.current(u, id) == nil || !sameImages {
			return false
		}
	}
	return len(u.assigned) > 0
}

// judge returns the state of a stand-in, and why it is Failing or Failed.
func (ss *standIns) judge(s *unitEntry, id registry.MachineID) (rollout.State, string) {
	a, o := s.assigned.at(id), s.observed.at(id)
	if !ss.machines.isCurrent(id, o) {
		return rollout.Changing, ""
	}
	return rollout.Judge(a.Assignment, o.Observed, true, false)
}

// asCopy returns what a rollout sees of a copy whose stand-in is trying the new version.
func (ss *standIns) asCopy(c rollout.Copy, s *unitEntry, id registry.MachineID) rollout.Copy {
	c.New, c.StandIn, c.Unconfirmed = true, true, false
	if c.State, c.Why = ss.judge(s, id); c.State == rollout.Well {
		c.State = rollout.Changing // the unit itself is still to restart
	}
	return c
}

// handover returns how far a unit and its stand-in are on a machine.
func (ss *standIns) handover(u *unitEntry, id registry.MachineID) rollout.Handover {
	s := ss.records.unit(u.name.StandIn())
	h := rollout.Handover{Current: ss.current(u, id) != nil, Watched: rollout.PhaseOf(u.rec) == rollout.Forward}
	settle := ss.cluster.Unit(u.name).Options.UpdateSettle
	if rollout.PhaseOf(u.rec) == rollout.Back {
		settle = min(settle, backSettleMax)
	}
	if u.rec.GetTarget() == registry.Target_LAUNCHED && u.assigned.at(id).GetTarget() == registry.Target_LAUNCHED {
		h.Unit = ss.standing(u, id, settle)
	}
	switch a := s.assigned.at(id); {
	case a.live():
		h.StandIn = ss.standing(s, id, settle)
		if state, _ := ss.judge(s, id); state >= rollout.Failing && (h.Current || h.StandIn < rollout.Serving) {
			h.StandIn = rollout.Broken
		}
	case a.modified != 0 || s.observed.at(id).modified != 0:
		h.StandIn = rollout.Leaving
	}
	return h
}

// standing says whether a copy serves, and remembers since when.
func (ss *standIns) standing(u *unitEntry, id registry.MachineID, settle time.Duration) rollout.Standing {
	at, o := unitCopy{u.name, id}, u.observed.at(id)
	serves := func(_ *registry.Assignment, o *registry.Observed) bool { return o.Serves() && !o.Withdrawn }
	if !ss.machines.holdsOn(u, id, serves) {
		delete(ss.serving, at)
		return rollout.Starting
	}
	if name, _ := u.name.StandsInFor(); !ss.of[name] || ss.now.IsZero() {
		return rollout.Serving // there is nothing to time
	}
	run, seen := ss.serving[at]
	if !seen || run.generation != o.Generation || run.start != o.MainStartUnixUs {
		run = servingRun{generation: o.Generation, start: o.MainStartUnixUs, since: ss.now}
	}
	standing := rollout.Serving
	if run.due = run.since.Add(settle); !ss.now.Before(run.due) {
		standing, run.due = rollout.Proven, time.Time{}
	}
	ss.serving[at] = run
	return standing
}

// restarts says whether a machine that runs a unit restarts it for another assignment.
func (ss *standIns) restarts(name unit.Name, has, want *registry.Assignment) bool {
	switch {
	case has.GetTarget() != registry.Target_LAUNCHED || want.Target != registry.Target_LAUNCHED || has.Generation >= want.Generation:
		return false
	case has.File != want.File || want.RestartGeneration > has.Generation:
		return true
	case maps.Equal(has.Secrets, want.Secrets):
		return false
	}
	runs := parse(name, ss.records.text(unit.Hash(want.File))).runs
	return want.ReloadGeneration != want.Generation || runs == nil || !runs.ReloadsSecrets(name)
}

// servesUnconfirmed says that a unit serves, and that the generation which its machine has yet to
// confirm doesn't restart it.
func (ss *standIns) servesUnconfirmed(u *unitEntry, id registry.MachineID) bool {
	a, o := u.assigned.at(id), u.observed.at(id)
	if !ss.machines.isCurrent(id, o) || !o.Serves() || o.Withdrawn {
		return false
	}
	return o.File == a.File && a.RestartGeneration <= o.Generation
}

// holdBack says whether an assignment that restarts a unit which starts first has to wait. It adds
// the stand-in to c, or the reason why the unit stops first.
func (ss *standIns) holdBack(u *unitEntry, id registry.MachineID, want *registry.Assignment, c *change) bool {
	h := ss.handover(u, id)
	if h.Unit == rollout.Starting && h.StandIn < rollout.Serving && ss.servesUnconfirmed(u, id) {
		h.Unit = rollout.Serving
	}
	if holds := h.Holds(); !holds || h.StandIn != rollout.Absent {
		return holds
	}
	name, m := u.name.StandIn(), ss.machines.entry(id)
	src, err := standin.Derive(u.name, ss.records.text(unit.Hash(want.File)))
	needs := ss.cluster.Unit(u.name).Needs
	why := ""
	switch shortage := ss.shortage(id, needs); {
	case err != nil:
		why = err.Error()
	case ss.records.unit(name).modified != 0:
		why = "there is a unit named " + string(name)
	case !m.rec.HasIngress():
		why = m.name() + " has an older clusterd"
	case shortage != "":
		why = "for a second copy, " + m.name() + " " + shortage
	}
	if why != "" {
		c.reason = "it stops first: " + why
		return false
	}
	ss.reserved[unitCopy{name, id}] = needs
	file := unit.HashOf(src)
	c.machine, c.note, c.reason = id, noteStandIn, "it starts first, as a stand-in beside the running copy"
	c.ops = append(c.ops, registry.Op{Key: registry.FileKey(file), Value: src}) // if it is there, this keeps it from being collected
	c.put(registry.AssignmentKey(id, name), &registry.Assignment{
		Version: registry.RecordVersion, File: string(file), Target: registry.Target_LAUNCHED, Generation: want.Generation,
		AllowUnknown: want.AllowUnknown, VerifiedBy: want.VerifiedBy, Secrets: want.Secrets, Images: want.Images,
	}, 0)
	return true
}

// shortage says what a machine lacks for one more stand-in; empty: nothing.
func (ss *standIns) shortage(id registry.MachineID, needs unit.Resources) string {
	var others []unit.Resources
	for c, reserved := range ss.reserved {
		if c.machine == id {
			others = append(others, reserved)
		}
	}
	return ss.cluster.Shortage(id, needs, others)
}

// end returns the change that takes a stand-in off a machine, if it is no longer needed there. One
// without an assignment has outlived a restore, or its machine was taken for dead.
func (ss *standIns) end(s *unitEntry, id registry.MachineID) change {
	name, is := s.standsInFor()
	c := change{machine: id, note: "stand-in taken off"}
	if !is || !ss.machines.entry(id).registered() {
		return c
	}
	u, m := ss.records.unit(name), ss.machines.entry(id)
	a, o, key := s.assigned.at(id), s.observed.at(id), registry.AssignmentKey(id, s.name)
	gone := &registry.Assignment{Version: registry.RecordVersion, File: a.GetFile(), Target: registry.Target_GONE, Generation: a.GetGeneration()}
	switch {
	case a.modified != 0 && m.known.State == placement.Lost:
		c.guard(registry.AliveKey(id), 0)
		c.delete(key, a.modified)
	case a.leaving():
	case a.modified != 0 && ss.handover(u, id).Ends():
		c.put(key, gone, a.modified)
	case a.modified == 0 && ss.machines.isCurrent(id, o) && holdsUnit(o) && !ss.standsAlone(u, o, id):
		gone.File, gone.Generation = o.File, o.Generation
		c.put(key, gone, 0)
	}
	return c.guarded(u)
}

// standsAlone says that a stand-in without an assignment serves while its unit is starting.
func (ss *standIns) standsAlone(u *unitEntry, o observation, id registry.MachineID) bool {
	return o.Serves() && ss.handover(u, id).Unit == rollout.Starting
}
