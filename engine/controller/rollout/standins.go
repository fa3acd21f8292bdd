package rollout

import (
	"maps"
	"time"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/controller/settle"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/surge"
)

// StandIns keeps an instance serving while a unit that starts first is restarted on its machine; see
// [rolling.Handover]. A stand-in is only an assignment and a file, from which any leader can
// continue. The maps hold only the units that have a stand-in now.
type standIns struct {
	*state.State

	now      time.Time                       // of this pass
	of       map[unit.Name]bool              // the units whose stand-ins have records
	held     map[unit.Name]bool              // see [Controller.Hold]
	follows  map[unit.Name]bool              // their stand-ins have a version that another instance has proven
	serving  map[unitInstance]servingRun     // of these units, and of their stand-ins
	reserved map[unitInstance]unit.Resources // for the stand-ins of this pass, which placement doesn't know yet

	allowances allowances
}

// servingRun is since when a run is seen to serve.
type servingRun struct {
	settle.Timer
	due time.Time // when it is proven; zero: it is
}

// backSettleMax limits UpdateSettle= in a rollback, during which a bad version may get calls.
const backSettleMax = time.Second

// followerSettleMax limits it for a stand-in whose version is proven. Callers need a moment to learn of it.
const followerSettleMax = time.Second

// NewStandIns returns the controller for a state that has no records yet.
func NewStandIns(s *state.State) *standIns {
	return &standIns{
		State: s, held: map[unit.Name]bool{}, follows: map[unit.Name]bool{},
		of: map[unit.Name]bool{}, serving: map[unitInstance]servingRun{}, reserved: map[unitInstance]unit.Resources{},
	}
}

// Attach implements [controller.Controller].
func (ss *standIns) Attach(h *controller.Hooks) {
	ss.Cluster.SetStartsFirst(ss.wouldLinger)
	h.DescribeUnit.Add(ss.note)
	h.BeginPass.Add(ss.wake)
	h.Resume.Add(ss.resume)
	h.Pause.Add(ss.pause)
	h.Deadline.Add(ss.deadline)
}

// Has says whether a unit has a stand-in.
func (ss *standIns) Has(name unit.Name) bool { return ss.of[name] }

// standsInFor returns the unit that u is the stand-in of.
func standsInFor(u *state.Unit) (unit.Name, bool) {
	name, is := u.Name.StandsInFor()
	return name, is && u.Modified == 0
}

// note has a unit and its stand-in decided together, and tells placement what a stand-in needs.
func (ss *standIns) note(u *state.Unit, to *placement.Unit) {
	name, is := standsInFor(u)
	if !is {
		if ss.of[u.Name] {
			ss.Queue.Mark(u.Name.StandIn())
		}
		return
	}
	ss.Queue.Mark(name)
	if state.SetMember(ss.of, name, !u.Nothing()); u.Nothing() {
		delete(ss.follows, name)
		maps.DeleteFunc(ss.serving, func(c unitInstance, _ servingRun) bool { return c.unit == name || c.unit == u.Name })
	}
	for _, a := range u.Assigned.All() {
		if asks, err := ss.Files.DemandsOf(u, unit.Hash(a.GetFile()), placement.Unit{}); err == nil {
			to.Needs = asks.Needs
		}
	}
}

// wake begins a pass. It marks the instances that are proven by now.
func (ss *standIns) wake(now time.Time) {
	ss.now = now
	clear(ss.reserved)
	for c, run := range ss.serving {
		if !run.due.IsZero() && !now.Before(run.due) {
			run.due = time.Time{}
			ss.serving[c] = run
			ss.Queue.Mark(c.unit)
		}
	}
}

// deadline is when the next instance is proven; zero: none is waited for.
func (ss *standIns) deadline() (next time.Time) {
	for _, run := range ss.serving {
		next = state.Earlier(next, run.due)
	}
	return next
}

// resume is called when this engine is elected. It watches all instances anew.
func (ss *standIns) resume() {
	clear(ss.serving)
	maps.Copy(ss.Queue.Dirty, ss.of)
}

// pause is called when another engine decides from now on.
func (ss *standIns) pause() {
	ss.now = time.Time{}
	clear(ss.follows)
	clear(ss.serving)
}

// current returns a unit's stand-in, if it has the generation that the unit has yet to get on a machine.
func (ss *standIns) current(u *state.Unit, id registry.MachineID) *state.Unit {
	if !ss.of[u.Name] {
		return nil
	}
	s := ss.Records.Unit(u.Name.StandIn())
	if a := s.Assigned.At(id); a.Live() && a.Generation == u.Record.GetGeneration() && u.Assigned.At(id).GetGeneration() < a.Generation {
		return s
	}
	return nil
}

// spared says that only a stand-in has had a unit's new version, so that its rollback needs no restart.
func (ss *standIns) spared(u *state.Unit) bool {
	before := u.Record.Rollout.Before
	for id, a := range u.Assigned.All() {
		sameImages := len(a.GetImages()) == 0 || maps.Equal(a.Images, before.Images)
		if ss.current(u, id) == nil || !sameImages {
			return false
		}
	}
	return len(u.Assigned) > 0
}

// judge returns the state of a stand-in, and why it is Failing or Failed.
func (ss *standIns) judge(s *state.Unit, id registry.MachineID) (rolling.State, string) {
	if !ss.Machines.IsCurrent(id, s.Observed.At(id)) {
		return rolling.Changing, ""
	}
	return ss.judgeInstance(s, id, true, false)
}

// vouchesFor says that a trusted stand-in has served a unit's newest generation for a time, and still does.
func (ss *standIns) vouchesFor(u *state.Unit, id registry.MachineID, length time.Duration) bool {
	if !ss.of[u.Name] {
		return false
	}
	s := ss.Records.Unit(u.Name.StandIn())
	run, serves := ss.serving[unitInstance{s.Name, id}]
	isNewest := serves && run.Run.Generation == u.Record.GetGeneration()
	settled := isNewest && settle.HasSettled(run.Since, length, s.WatchOn(id), ss.now)
	return settled && s.Assigned.At(id).Live() && ss.Files.IsTrusted(s, id)
}

// asInstance returns what a rollout sees of an instance whose stand-in is trying the new version.
func (ss *standIns) asInstance(c rolling.Instance, s *state.Unit, id registry.MachineID) rolling.Instance {
	c.New, c.StandIn, c.Unconfirmed = true, true, false
	c.Watch = s.WatchOn(id)
	if c.State, c.Why = ss.judge(s, id); c.State == rolling.Healthy {
		c.State = rolling.Changing // the unit itself is still to restart
	}
	return c
}

// handover returns how far a unit and its stand-in are on a machine.
func (ss *standIns) handover(u *state.Unit, id registry.MachineID) rolling.Handover {
	s := ss.Records.Unit(u.Name.StandIn())
	h := rolling.Handover{Current: ss.current(u, id) != nil, Watched: rolling.PhaseOf(u.Record) == rolling.Forward}
	length := ss.SettleOf(u)
	if rolling.PhaseOf(u.Record) == rolling.Back {
		length = min(length, backSettleMax)
	}
	if u.Record.GetTarget() == registry.Target_LAUNCHED && u.Assigned.At(id).GetTarget() == registry.Target_LAUNCHED {
		h.Unit = ss.standing(u, id, length)
		if u.WatchOn(id).Alarms() { // nobody relies on it, and a repair need not wait for it
			h.Unit = rolling.Starting
		}
	}
	switch a := s.Assigned.At(id); {
	case a.Live():
		follows := ss.follows[u.Name] && ss.Files.IsTrusted(s, id)
		if h.Current && (follows || registry.ComesBack(u.Record)) {
			length = min(length, followerSettleMax)
		}
		h.StandIn = ss.standing(s, id, length)
		if state, _ := ss.judge(s, id); state >= rolling.Failing && (h.Current || h.StandIn < rolling.Serving) {
			h.StandIn = rolling.Broken
		}
	case a.Modified != 0 || s.Observed.At(id).Modified != 0:
		h.StandIn = rolling.Leaving
	}
	return h
}

// standing says whether an instance serves, and remembers since when.
func (ss *standIns) standing(u *state.Unit, id registry.MachineID, length time.Duration) rolling.Standing {
	at, o := unitInstance{u.Name, id}, u.Observed.At(id)
	name, _ := u.Name.StandsInFor()
	serves := func(_ *registry.Assignment, o *registry.Observed) bool {
		isHeldBack := o.Withdrawn || o.Untried && o.Generation >= ss.Records.Unit(name).Record.GetGeneration()
		return o.State() > registry.InstanceBroken && !isHeldBack
	}
	if !ss.Machines.HoldsOn(u, id, serves) {
		delete(ss.serving, at)
		return rolling.Starting
	}
	if !ss.of[name] || ss.now.IsZero() {
		return rolling.Serving // there is nothing to time
	}
	run := servingRun{Timer: ss.serving[at].Note(settle.RunOf(id, o.Observed), ss.now)}
	if due := run.Since.Add(length); ss.now.Before(due) {
		run.due = due
	}
	ss.serving[at] = run
	watch := u.WatchOn(id)
	if isShortened := length.Milliseconds() < u.Assigned.At(id).WatchMs; isShortened && !watch.Alarms() {
		watch = registry.WatchState_WATCH_NONE
	}
	if settle.HasSettled(run.Since, length, watch, ss.now) {
		return rolling.Proven
	}
	return rolling.Serving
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
	runs := state.Parse(name, ss.Records.Text(unit.Hash(want.File))).Runs
	return want.ReloadGeneration != want.Generation || runs == nil || !runs.ReloadsSecrets(name)
}

// servesUnconfirmed says that a unit serves, and that the generation which its machine has yet to
// confirm doesn't restart it.
func (ss *standIns) servesUnconfirmed(u *state.Unit, id registry.MachineID) bool {
	a, o := u.Assigned.At(id), u.Observed.At(id)
	if !ss.Machines.IsCurrent(id, o) || !ss.Files.Report(u, id).Serves() || o.Withdrawn {
		return false
	}
	return o.File == a.File && a.RestartGeneration <= o.Generation && !o.Watch.Alarms()
}

// HoldBack says whether an assignment that restarts a unit which starts first has to wait. It adds
// the stand-in to c, or the reason why the unit stops first.
func (ss *standIns) HoldBack(u *state.Unit, id registry.MachineID, want *registry.Assignment, c *state.Change) bool {
	if !ss.restarts(u.Name, u.Assigned.At(id).Assignment, want) {
		return false
	}
	if ss.current(u, id) == nil && (!ss.startsFirst(u) || restartsWithDatabase(u)) {
		return false
	}
	h := ss.handover(u, id)
	if h.Current && h.Watched && ss.held[u.Name] {
		return true
	}
	if h.Unit == rolling.Starting && h.StandIn < rolling.Serving && ss.servesUnconfirmed(u, id) {
		h.Unit = rolling.Serving
	}
	if holds := h.Holds(); !holds || h.StandIn != rolling.Absent {
		return holds
	}
	name, m := u.Name.StandIn(), ss.Machines.Entry(id)
	src, err := surge.Derive(u.Name, ss.Records.Text(unit.Hash(want.File)))
	needs := ss.Cluster.Unit(u.Name).Needs
	why := ""
	switch shortage := ss.shortage(id, needs); {
	case err != nil:
		why = err.Error()
	case ss.Records.Unit(name).Modified != 0:
		why = "there is a unit named " + string(name)
	case shortage != "":
		why = "for a surge instance, " + m.Name() + " " + shortage
	}
	if why != "" {
		c.Reason = "it stops first: " + why
		return false
	}
	ss.reserved[unitInstance{name, id}] = needs
	file := unit.HashOf(src)
	c.Machine, c.Note, c.Reason = id, "surge instance assigned", "it starts first, as a surge instance beside the running one"
	c.Event = registry.EventUpdated
	c.Ops = append(c.Ops, registry.Op{Key: registry.FileKey(file), Value: src}) // if it is there, this keeps it from being collected
	c.Put(registry.AssignmentKey(id, name), &registry.Assignment{
		Version: registry.RecordVersion, File: string(file), Target: registry.Target_LAUNCHED, Generation: want.Generation,
		AllowUnknown: want.AllowUnknown, VerifiedBy: want.VerifiedBy, Secrets: want.Secrets, Images: want.Images,
		WatchMs: want.WatchMs, ClosesPorts: want.ClosesPorts, GuardedPorts: want.GuardedPorts,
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
	return ss.Cluster.Shortage(id, needs, others)
}

// End returns the change that takes a stand-in off a machine, if it is no longer needed there. One
// without an assignment has outlived a restore, or its machine was taken for dead.
func (ss *standIns) End(s *state.Unit, id registry.MachineID) state.Change {
	name, is := standsInFor(s)
	c := state.Change{Machine: id, Note: "surge instance taken off"}
	if !is || !ss.Machines.Entry(id).Registered() {
		return c
	}
	u, m := ss.Records.Unit(name), ss.Machines.Entry(id)
	a, o, key := s.Assigned.At(id), s.Observed.At(id), registry.AssignmentKey(id, s.Name)
	gone := &registry.Assignment{Version: registry.RecordVersion, File: a.GetFile(), Target: registry.Target_GONE, Generation: a.GetGeneration()}
	switch {
	case a.Modified != 0 && m.Known.State == placement.Lost:
		c.Require(registry.AliveKey(id), 0)
		c.Delete(key, a.Modified)
	case a.Leaving():
	case a.Modified != 0 && ss.handover(u, id).Ends():
		c.Put(key, gone, a.Modified)
	case a.Modified == 0 && ss.Machines.IsCurrent(id, o) && state.HoldsUnit(o) && !ss.standsAlone(u, o, id):
		gone.File, gone.Generation = o.File, o.Generation
		c.Put(key, gone, 0)
	}
	return c.Requires(u)
}

// standsAlone says that a stand-in without an assignment serves while its unit is starting.
func (ss *standIns) standsAlone(u *state.Unit, o state.Observation, id registry.MachineID) bool {
	return o.Serves() && ss.handover(u, id).Unit == rolling.Starting
}
