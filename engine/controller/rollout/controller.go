package rollout

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/controller/settle"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"google.golang.org/protobuf/proto"
)

// Controller gives new versions to units one instance after the other, and takes back those that
// fail. Package rolling decides; the controller gathers its input, remembers since when instances are
// as they are, and turns its steps into changes.
type Controller struct {
	*state.State
	secrets  *secrets
	standIns *standIns

	byFamily  map[unit.Name]*familyState       // by template, or unit
	suspected map[registry.MachineID]time.Time // since when; see IsInDoubt
}

// New returns the controller for a state that has no records yet.
func New(s *state.State, standIns *standIns) *Controller {
	return &Controller{
		State: s, secrets: newSecrets(s.Records), standIns: standIns,
		byFamily: map[unit.Name]*familyState{}, suspected: map[registry.MachineID]time.Time{},
	}
}

// Attach implements [controller.Controller].
func (ro *Controller) Attach(h *controller.Hooks) {
	h.Watch(registry.SecretsPrefix, ro.secrets.apply)
	h.NeedsSync.Add(func(u *state.Unit, _ *placement.Unit) bool { return u.Record.GetRollout() != nil })
	h.UnitSynced.Add(ro.note)
	h.BeginPass.Add(ro.endSuspicions)
	h.Resume.Add(ro.resume)
	h.Pause.Add(ro.pause)
	h.Deadline.Add(ro.deadline)
}

// familyState is a template, or another unit, with a version that isn't everywhere yet.
// Only those few have one, so that the many others cost nothing here.
type familyState struct {
	units   map[unit.Name]bool // whose version it is
	changed bool               // something changed since it was last looked at
	due     time.Time          // when time alone changes the answer; zero: it doesn't
	seen    map[unitInstance]sample
	may     map[unitInstance]bool // the instances that may take the new version, as last decided
	// obstacles are the units whose turn it is, and whose new version no machine takes.
	obstacles map[unit.Name]obstacle
	waits     map[unit.Name]quorumWait
	// withheld are the units that get no machine until their version has settled on another instance.
	withheld map[unit.Name]bool
}

// unitInstance is a unit on a machine.
type unitInstance struct {
	unit    unit.Name
	machine registry.MachineID
}

// sample is since when an instance is seen to be as it is.
type sample struct {
	state rolling.State
	settle.Timer
}

// after returns the sample after another look. An instance that is not well may fail in one run after the other.
func (s sample) after(is rolling.State, run settle.Run, now time.Time) sample {
	if is != rolling.Healthy {
		run = settle.Run{Generation: run.Generation}
	}
	if is != s.state {
		s.Timer = settle.Timer{}
	}
	return sample{is, s.Note(run, now)}
}

// note keeps which units have a rollout, and that something changed about one.
func (ro *Controller) note(u *state.Unit, _ *placement.Unit) {
	if len(ro.byFamily) == 0 && u.Record.GetRollout() == nil {
		return
	}
	family := rolling.FamilyOf(u.Name)
	r, now := ro.byFamily[family], rolling.PhaseOf(u.Record)
	if r == nil && now == rolling.Settled {
		return
	}
	if r == nil {
		r = &familyState{units: map[unit.Name]bool{}, seen: map[unitInstance]sample{}, may: map[unitInstance]bool{},
			obstacles: map[unit.Name]obstacle{}}
		ro.byFamily[family] = r
	}
	r.changed = true
	if state.SetMember(r.units, u.Name, now != rolling.Settled); len(r.units) == 0 {
		delete(ro.byFamily, family)
	}
}

// resume is called when this engine is elected.
func (ro *Controller) resume() {
	for _, r := range ro.byFamily {
		r.changed = true
	}
}

// pause is called when another engine decides from now on.
func (ro *Controller) pause() {
	clear(ro.suspected)
	for _, r := range ro.byFamily {
		r.due = time.Time{}
		clear(r.seen)
		clear(r.obstacles)
		clear(r.waits)
		clear(r.may)
	}
}

// deadline is when a rollout next advances by time alone; zero if never.
func (ro *Controller) deadline() time.Time {
	var next time.Time
	for _, r := range ro.byFamily {
		next = state.Earlier(next, r.due)
	}
	return next
}

// UnderWay is the number of rollouts that have not ended.
func (ro *Controller) UnderWay() int { return len(ro.byFamily) }

// Decide gives instances their turns, and returns the versions and secrets that settle or are taken back.
func (ro *Controller) Decide(now time.Time) []state.Change {
	turns, changes := ro.advance(now)
	if len(turns) > 0 { // what their new versions ask for counts from now on
		ro.Queue.Mark(turns...)
		ro.Queue.Stale = true
	}
	return append(changes, ro.secrets.decide(now, changes)...)
}

// advance looks at the rollouts that have changed or are due. It returns the units
// that may take their new version now, or no longer may, and what has to be written
// about the others.
func (ro *Controller) advance(now time.Time) (may []unit.Name, changes []state.Change) {
	for _, family := range state.SortedKeys(ro.byFamily) {
		r := ro.byFamily[family]
		if !r.changed && (r.due.IsZero() || now.Before(r.due)) {
			continue
		}
		r.changed, r.due = false, time.Time{}
		for c := range r.may { // if it has lost its turn, its old version counts again
			may = append(may, c.unit)
		}
		clear(r.may)
		wereWithheld := r.withheld
		r.withheld = map[unit.Name]bool{}
		waits := map[unit.Name]quorumWait{}
		taken := 0 // how many healthy instances were taken
		for _, g := range ro.groupsOf(r, now) {
			g.Others.Healthy -= taken
			next := rolling.Next(g.Group, now)
			next.Done = next.Done && !g.obstructed && len(g.begun) == 0
			if g.verdict != nil {
				next = *g.verdict
			} else if g.unplaceable != nil {
				next = rolling.Fail(g.unplaceable)
			}
			r.due = state.Earlier(r.due, next.At)
			switch {
			case ro.secrets.blame(g, next): // its units go back once that is written
				r.changed = true
			case !g.Back && (next.Why != "" || next.Done):
				changes = append(changes, ro.concludeWithPeers(g, next, changes, now)...)
			case next.Done: // until something changes about one of them
				for _, u := range g.units {
					delete(r.units, u.Name)
				}
			}
			for _, i := range g.begun {
				state.SetMember(ro.standIns.follows, g.instances[i].unit, next.Proven)
			}
			r.noteWithheld(g, next)
			if !next.Alarmed {
				next.Take = append(next.Take, g.begun...)
			}
			for _, i := range next.Take {
				if ro.awaitsQuorum(g, g.instances[i], waits, now) {
					r.due = state.Earlier(r.due, now.Add(doubtRecheck))
					continue
				}
				r.may[g.instances[i]] = true
				may = append(may, g.instances[i].unit)
				if g.Instances[i].State == rolling.Healthy {
					taken++
				}
			}
		}
		may = append(may, r.released(wereWithheld)...)
		may = append(may, r.recordWaits(waits, now)...)
		if len(r.units) == 0 {
			delete(ro.byFamily, family)
		}
	}
	return may, changes
}

// group is what gets the same version.
type group struct {
	rolling.Group
	instances []unitInstance // as Copies
	units     []*state.Unit
	begun     []int // the instances that keep their turn, since their stand-ins have the new version
	// verdict is what was found already, when not all records could be written at once.
	verdict *rolling.Step
	// unplaceable says which unit finds no machine with the new version, and why.
	unplaceable *registry.RolloutFailure
	obstructed  bool // one finds none so far, so the new version can't settle
}

// groupsOf are the groups of a family. Most have one.
func (ro *Controller) groupsOf(r *familyState, now time.Time) []*group {
	var groups []*group
	seen := map[unitInstance]sample{}
	for _, name := range slices.SortedFunc(maps.Keys(r.units), inOrder) {
		u := ro.Records.Unit(name)
		to := rolling.PhaseOf(u.Record)
		i := slices.IndexFunc(groups, func(g *group) bool {
			return g.Back == (to == rolling.Back) && registry.SameText(g.units[0].Record, u.Record)
		})
		if i < 0 {
			i = len(groups)
			groups = append(groups, ro.newGroup(u, to))
		}
		g := groups[i]
		if v := rolling.Verdict(u.Record); to == rolling.Forward && v != nil {
			g.verdict = v
		}
		r.judgeObstacle(g, u, now)
		ro.noteDatabase(r, g, u, now)
		g.Known = g.Known && registry.ComesBack(u.Record)
		g.Settle = max(g.Settle, ro.SettleOf(u))
		g.units, g.Held = append(g.units, u), g.Held || ro.standIns.held[name]
		instances := len(g.Instances)
		for id, a := range u.Assigned.All() {
			if !a.Live() || a.ForIngress {
				continue
			}
			at := unitInstance{name, id}
			c := ro.stateOf(u, id, a, g)
			if s := ro.standIns.current(u, id); s != nil && !c.New && c.State > rolling.Unplaced {
				c, g.begun = ro.standIns.asInstance(c, s, id), append(g.begun, len(g.Instances))
			}
			run := settle.RunOf(id, u.Observed.At(id).Observed)
			run.Generation = a.Generation
			seen[at] = r.seen[at].after(c.State, run, now)
			c.Since = seen[at].Since
			if (c.State == rolling.Healthy || c.State == rolling.Away) && ro.IsInDoubt(u, id, now) {
				c.State, c.Unconfirmed = rolling.Changing, true // not in the sample: a false alarm restarts no settle time
				r.due = state.Earlier(r.due, now.Add(doubtRecheck))
			}
			if !g.Back && ro.isUnjudged(u, id, c) {
				c.State = rolling.Changing
				c.Watch = u.WatchOn(id)
				r.due = state.Earlier(r.due, now.Add(doubtRecheck))
			}
			g.Instances, g.instances = append(g.Instances, c), append(g.instances, at)
		}
		if len(g.Instances) == instances && !u.Finished() { // it is missing, which MinAvailable= must know
			c := rolling.Instance{Name: string(name), New: true, State: rolling.Changing, Unassigned: true}
			if ro.Cluster.IsOverlay(name) { // without members, there is nothing to watch
				c.State = rolling.Finished
			} else if u.Pended != 0 && len(u.Assigned) == 0 {
				c.State = rolling.Unplaced
			}
			g.Instances, g.instances = append(g.Instances, c), append(g.instances, unitInstance{unit: name})
		}
	}
	r.seen = seen
	for _, g := range groups {
		ro.countOthers(g)
		ro.extendWatch(g, now)
	}
	return groups
}

// inOrder sorts web@2 before web@10.
func inOrder(a, b unit.Name) int {
	return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
}

func (ro *Controller) newGroup(u *state.Unit, to rolling.Phase) *group {
	is := ro.Cluster.Unit(u.Name).Options
	return &group{Group: rolling.Group{MinAvailable: is.MinAvailable, Known: to != rolling.Back, Back: to == rolling.Back}}
}

// countOthers counts the instances of a group's template that aren't in it.
func (ro *Controller) countOthers(g *group) {
	if _, instance := g.units[0].Name.Template(); !instance {
		return
	}
	g.Others.Launched, g.Others.Healthy = ro.Cluster.Instances(g.units[0].Name)
	for _, u := range g.units {
		g.Others.Launched--
		if ro.Cluster.Unit(u.Name).Active {
			g.Others.Healthy--
		}
	}
}

// stateOf returns the state of an instance.
func (ro *Controller) stateOf(u *state.Unit, id registry.MachineID, a state.Assignment, g *group) rolling.Instance {
	c := rolling.Instance{Name: string(u.Name), New: rolling.HasVersion(u.Record, a.Assignment)}
	global := ro.Cluster.Unit(u.Name).OnSeveral()
	if global {
		c.Hostname = ro.Machines.Entry(id).Name()
	}
	m, o := ro.Machines.ByID[id], u.Observed.At(id)
	c.Untouched = c.New && !g.Back && ro.keepsRunning(u, a)
	switch {
	case !c.New && m != nil && m.Known.State == placement.Lost && (global || len(u.Pending.GetRefusals()) > 0):
		c.State = rolling.Unplaced
	case m == nil || m.Known.State != placement.Ready:
		c.State = rolling.Away
	case !ro.Machines.IsCurrent(id, o):
		c.State, c.Starting = rolling.Changing, true
	case c.New && u.Finished() && u.Record.Failure == "": // maybe on a machine that was cut off; its second run is stopped
		c.State = rolling.Finished
	default:
		o, ends := ro.Files.Report(u, id), ro.Files.EndingOf(u.Name, a.File) != state.NeverEnds
		c.State, c.Why = ro.Judge(u, id, c.New && !c.Untouched, ends)
		c.Trusted, c.Vouched = ro.Files.IsTrusted(u, id), ro.standIns.vouchesFor(u, id, g.Settle)
		if c.New && !c.Untouched && o.Generation >= a.Generation {
			c.Watch = u.WatchOn(id)
			c.Crashed = o.Restarts > 0 || o.Sub == "auto-restart"
		}
		c.Starting = !ends && o.Restarts == 0 && !state.Fails(a.Assignment, o)
		c.Unconfirmed = o.Generation < a.Generation && o.File == a.File && o.Reason == "" && o.Serves()
	}
	return c
}

// conclude writes what became of a new version: it has settled, or is rolled back for the
// reason why. Where that takes several transactions, the first marks one unit, and the
// last takes the mark away: a leader in between has to reach the same result.
func (ro *Controller) conclude(g *group, verdict rolling.Step, now time.Time) (changes []state.Change) {
	why := verdict.Why
	c := state.Change{Unit: g.units[0].Name, Note: "new version settled", Event: registry.EventSettled, Reason: why}
	if why != "" {
		c.Note, c.Event = "new version rolled back", registry.EventTakenBack
	}
	units := g.units
	if len(units) > state.RecordsMax && g.verdict == nil {
		next := proto.CloneOf(units[0].Record)
		if next.Rollout.Failed, next.Rollout.Failure = why, verdict.Failure; why == "" {
			next.Rollout.Before = nil
		}
		c.Put(registry.UnitKey(units[0].Name), next, units[0].Modified)
		return []state.Change{c}
	}
	if len(units) > state.RecordsMax {
		units = slices.DeleteFunc(slices.Clone(units), func(u *state.Unit) bool { return rolling.Verdict(u.Record) != nil })
	}
	for some := range slices.Chunk(units, state.RecordsMax) { // all in one pass, since each pass reads the whole group
		part := state.Change{Unit: c.Unit, Note: c.Note, Event: c.Event, Reason: why}
		for _, u := range some {
			part.Put(registry.UnitKey(u.Name), ro.concluded(u, verdict, now), u.Modified)
		}
		changes = append(changes, part)
	}
	if name, ok := c.Unit.Template(); ok && why != "" && len(units) > 0 {
		rec, _ := ro.Records.Get(registry.UnitKey(name))
		if next := rolling.TakeTemplateBack(state.Read[registry.Unit](ro.Records, rec), units[0].Record, why, now); next != nil {
			changes[0].Put(rec.Key, next, rec.Modified)
		}
	}
	return changes
}

// concluded returns a unit's record after its rollout.
func (ro *Controller) concluded(u *state.Unit, verdict rolling.Step, now time.Time) *registry.Unit {
	if verdict.Why == "" {
		next := proto.CloneOf(u.Record)
		next.Rollout = nil
		return next
	}
	before := u.Record.Rollout.Before
	next := rolling.TakeBack(u.Record, verdict, ro.Files.Alike(before.File, u.Record.File), now)
	if ro.standIns.spared(u) {
		next.RestartGeneration = 0
	}
	if ro.Files.IsJob(u) && !ro.runsEarlierVersion(u, before) { // whatever has run isn't run again
		next.Finished, next.Failure = next.Generation, ""
		if !u.Record.Rollout.SucceededBefore {
			why := verdict.Why
			if f := verdict.Failure; f.GetUnit() == string(u.Name) && f.GetHostname() == "" {
				why = f.Cause
			}
			next.Failure = "no version has succeeded; the last failure: " + why
		}
	}
	return next
}

// Waiting returns what a machine is told about a unit that waits for its turn: the
// previous version. It is nil if the machine gets the new one.
func (ro *Controller) Waiting(u *state.Unit, id registry.MachineID) *registry.Assignment {
	if u.Record.GetRollout() == nil || rolling.PhaseOf(u.Record) == rolling.Settled ||
		ro.mayTake(unitInstance{u.Name, id}) {
		return nil
	}
	has := u.Assigned.At(id)
	if has.Live() {
		if has.ForIngress || rolling.HasVersion(u.Record, has.Assignment) {
			return nil
		}
		return has.Assignment
	}
	if ro.Cluster.Unit(u.Name).OnSeveral() {
		return nil
	}
	return ro.before(u) // it moves as it is
}

// before returns the assignment that a unit which waits for its turn has on the
// machine where it is so far; nil if it need not wait, or is nowhere.
func (ro *Controller) before(u *state.Unit) *registry.Assignment {
	for id, a := range u.Assigned.All() {
		if a.Live() && !rolling.HasVersion(u.Record, a.Assignment) && !ro.mayTake(unitInstance{u.Name, id}) {
			return a.Assignment
		}
	}
	return nil
}

// FileNow is the file by which a unit is placed. As long as it waits for its turn, what
// its new version asks of machines doesn't count.
func (ro *Controller) FileNow(u *state.Unit, before placement.Unit) unit.Hash {
	if u.Record.GetRollout() != nil && rolling.PhaseOf(u.Record) != rolling.Settled && !before.OnSeveral() {
		if a := ro.before(u); a != nil {
			file := a.File
			if last := u.Record.Rollout.Before.GetFile(); last != "" && ro.Files.Alike(file, last) {
				file = last // its machine may have kept an even older text; see textFor in package assign
			}
			if ro.Files.Has(unit.Hash(file)) {
				return unit.Hash(file)
			}
		}
	}
	return unit.Hash(u.Record.GetFile())
}

// GenerationNow is the generation by which a unit is placed; see FileNow.
func (ro *Controller) GenerationNow(u *state.Unit) uint64 {
	if u.Record.GetRollout() != nil && ro.FileNow(u, ro.Cluster.Unit(u.Name)) != unit.Hash(u.Record.File) {
		return ro.before(u).Generation // the result of its new version isn't known yet
	}
	return u.Record.GetGeneration()
}

// RequireDown updates an instance that doesn't serve only if that is still so. Such instances take a new
// version together, so a late write could stop all of them after they have come up.
func (ro *Controller) RequireDown(u *state.Unit, id registry.MachineID, c *state.Change) {
	o := u.Observed.At(id)
	serves := ro.Machines.IsCurrent(id, o) && ro.Files.Report(u, id).Serves() && o.Generation >= u.Assigned.At(id).GetGeneration()
	if ro.mayTake(unitInstance{u.Name, id}) && !serves {
		c.Require(registry.ObservedKey(id, u.Name), o.Modified)
	}
}

func (ro *Controller) mayTake(c unitInstance) bool {
	r := ro.byFamily[rolling.FamilyOf(c.unit)]
	return r != nil && r.may[c]
}
