package engine

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/rollout"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// rollouts gives new versions to units one copy after the other, and takes back those that
// fail. Package rollout decides; rollouts gathers its input, remembers since when copies are
// as they are, and turns its steps into changes.
type rollouts struct {
	cluster  *placement.Cluster
	records  *records
	machines *machines
	files    *files
	secrets  *secrets
	standIns *standIns

	byFamily map[unit.Name]*familyState // by template, or unit
}

// familyState is a template, or another unit, with a version that isn't everywhere yet.
// Only those few have one, so that the many others cost nothing here.
type familyState struct {
	units   map[unit.Name]bool // whose version it is
	changed bool               // something changed since it was last looked at
	due     time.Time          // when time alone changes the answer; zero: it doesn't
	seen    map[unitCopy]sample
	may     map[unitCopy]bool // the copies that may take the new version, as last decided
	// unmanaged are the units whose change came under an older leader, with its generation.
	unmanaged map[unit.Name]uint64
	// obstacles are the units whose turn it is, and whose new version no machine takes.
	obstacles map[unit.Name]obstacle
}

// unitCopy is a unit on a machine.
type unitCopy struct {
	unit    unit.Name
	machine registry.MachineID
}

// sample is since when a copy is seen to be as it is.
type sample struct {
	state      rollout.State
	generation uint64
	since      time.Time
}

// note keeps which units have a rollout, and that something changed about one.
func (ro *rollouts) note(u *unitEntry) {
	if len(ro.byFamily) == 0 && u.rec.GetRollout() == nil {
		return
	}
	family := rollout.FamilyOf(u.name)
	r, now := ro.byFamily[family], rollout.PhaseOf(u.rec)
	if r == nil && now == rollout.Settled {
		return
	}
	if r == nil {
		r = &familyState{units: map[unit.Name]bool{}, seen: map[unitCopy]sample{}, may: map[unitCopy]bool{}, unmanaged: map[unit.Name]uint64{}, obstacles: map[unit.Name]obstacle{}}
		ro.byFamily[family] = r
	}
	r.changed = true
	if setMember(r.units, u.name, now != rollout.Settled); len(r.units) == 0 {
		delete(ro.byFamily, family)
	}
}

// noteOlderLeader notes which rollouts were handled by a leader that does not know about
// rollouts. Such a leader gives all copies the new version at once, and ends no rollout.
// The next leader, maybe days later, must not judge that version by what has happened to
// the unit since.
func (ro *rollouts) noteOlderLeader() {
	rec, led := ro.records.Get(registry.LeaderKey)
	if !led || len(ro.byFamily) == 0 {
		return
	}
	if l, err := registry.Decode[registry.Leader](rec); err != nil || l.GetRollouts() {
		return
	}
	for _, r := range ro.byFamily {
		for name := range r.units {
			r.unmanaged[name] = ro.records.unit(name).rec.GetGeneration()
		}
	}
}

// resume is called when this engine is elected.
func (ro *rollouts) resume() {
	for _, r := range ro.byFamily {
		r.changed = true
	}
}

// pause is called when another engine decides from now on.
func (ro *rollouts) pause() {
	for _, r := range ro.byFamily {
		r.due = time.Time{}
		clear(r.seen)
		clear(r.obstacles)
		clear(r.may)
	}
}

// deadline is when a rollout next advances by time alone; zero if never.
func (ro *rollouts) deadline() time.Time {
	var next time.Time
	for _, r := range ro.byFamily {
		next = earlier(next, r.due)
	}
	return next
}

// decide looks at the rollouts that have changed or are due. It returns the units
// that may take their new version now, or no longer may, and what has to be written
// about the others.
func (ro *rollouts) decide(now time.Time) (may []unit.Name, changes []change) {
	for _, family := range sortedKeys(ro.byFamily) {
		r := ro.byFamily[family]
		if !r.changed && (r.due.IsZero() || now.Before(r.due)) {
			continue
		}
		r.changed, r.due = false, time.Time{}
		for c := range r.may { // if it has lost its turn, its old version counts again
			may = append(may, c.unit)
		}
		clear(r.may)
		taken := 0 // how many healthy copies were taken
		for _, g := range ro.groupsOf(r, now) {
			g.Others.Well -= taken
			next := rollout.Next(g.Group, now)
			next.Done = next.Done && !g.obstructed && len(g.begun) == 0
			if g.verdict != nil {
				next = *g.verdict
			} else if g.unplaceable != nil {
				next = rollout.Fail(g.unplaceable)
			}
			r.due = earlier(r.due, next.At)
			switch {
			case ro.secrets.blame(g, next): // its units go back once that is written
				r.changed = true
			case !g.Back && (next.Why != "" || next.Done):
				changes = append(changes, ro.conclude(g, next, now)...)
			case next.Done: // until something changes about one of them
				for _, u := range g.units {
					delete(r.units, u.name)
				}
			}
			for _, i := range append(next.Take, g.begun...) {
				r.may[g.copies[i]] = true
				may = append(may, g.copies[i].unit)
				if g.Copies[i].State == rollout.Well {
					taken++
				}
			}
		}
		if len(r.units) == 0 {
			delete(ro.byFamily, family)
		}
	}
	return may, changes
}

// group is what gets the same version.
type group struct {
	rollout.Group
	copies []unitCopy // as Copies
	units  []*unitEntry
	begun  []int // the copies that keep their turn, since their stand-ins have the new version
	// verdict is what was found already, when not all records could be written at once.
	verdict *rollout.Step
	// unplaceable says which unit finds no machine with the new version, and why.
	unplaceable *registry.RolloutFailure
	obstructed  bool // one finds none so far, so the new version can't settle
}

// groupsOf are the groups of a family. Most have one.
func (ro *rollouts) groupsOf(r *familyState, now time.Time) []*group {
	var groups []*group
	seen := map[unitCopy]sample{}
	for _, name := range slices.SortedFunc(maps.Keys(r.units), inOrder) {
		u := ro.records.unit(name)
		to := rollout.PhaseOf(u.rec)
		i := slices.IndexFunc(groups, func(g *group) bool { return g.Back == (to == rollout.Back) && registry.SameText(g.units[0].rec, u.rec) })
		if i < 0 {
			i = len(groups)
			groups = append(groups, ro.newGroup(u, to))
		}
		g := groups[i]
		if v := rollout.Verdict(u.rec); to == rollout.Forward && v != nil {
			g.verdict = v
		} else if to == rollout.Forward && r.unmanaged[name] == u.rec.Generation {
			g.verdict = &rollout.Step{Done: true}
		}
		r.judgeObstacle(g, u, now)
		g.units = append(g.units, u)
		copies := len(g.Copies)
		for id, a := range u.assigned.all() {
			if !a.live() || a.ForIngress {
				continue
			}
			at := unitCopy{name, id}
			c := ro.stateOf(u, id, a, g)
			if s := ro.standIns.current(u, id); s != nil && !c.New && c.State > rollout.Unplaced {
				c, g.begun = ro.standIns.asCopy(c, s, id), append(g.begun, len(g.Copies))
			}
			was := r.seen[at]
			if c.Since = was.since; was.state != c.State || was.generation != a.Generation {
				c.Since = now
			}
			seen[at] = sample{c.State, a.Generation, c.Since}
			g.Copies, g.copies = append(g.Copies, c), append(g.copies, at)
		}
		if len(g.Copies) == copies && !u.finished() { // it is missing, which MinAvailable= must know
			c := rollout.Copy{Name: string(name), New: true, State: rollout.Changing}
			if ro.cluster.IsOverlay(name) { // without members, there is nothing to watch
				c.State = rollout.Finished
			} else if u.pended != 0 && len(u.assigned) == 0 {
				c.State = rollout.Unplaced
			}
			g.Copies, g.copies = append(g.Copies, c), append(g.copies, unitCopy{unit: name})
		}
	}
	r.seen = seen
	for _, g := range groups {
		ro.countOthers(g)
	}
	return groups
}

// inOrder sorts web@2 before web@10.
func inOrder(a, b unit.Name) int {
	return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
}

func (ro *rollouts) newGroup(u *unitEntry, to rollout.Phase) *group {
	is := ro.cluster.Unit(u.name).Options
	return &group{Group: rollout.Group{MinAvailable: is.MinAvailable, Settle: is.UpdateSettle, Back: to == rollout.Back}}
}

// countOthers counts the instances of a group's template that aren't in it.
func (ro *rollouts) countOthers(g *group) {
	if _, instance := g.units[0].name.Template(); !instance {
		return
	}
	g.Others.Launched, g.Others.Well = ro.cluster.Instances(g.units[0].name)
	for _, u := range g.units {
		g.Others.Launched--
		if ro.cluster.Unit(u.name).Active {
			g.Others.Well--
		}
	}
}

// stateOf returns the state of a copy.
func (ro *rollouts) stateOf(u *unitEntry, id registry.MachineID, a assignment, g *group) rollout.Copy {
	c := rollout.Copy{Name: string(u.name), New: rollout.Took(u.rec, a.Assignment)}
	global := ro.cluster.Unit(u.name).OnSeveral()
	if global {
		c.Hostname = ro.machines.entry(id).name()
	}
	m, o := ro.machines.byID[id], u.observed.at(id)
	c.Untouched = c.New && !g.Back && a.File != u.rec.File && registry.SameExtras(u.rec.Rollout.GetBefore(), u.rec) &&
		ro.files.alike(u.rec.Rollout.GetBefore().GetFile(), u.rec.File) // see textFor
	switch {
	case !c.New && m != nil && m.known.State == placement.Lost && (global || len(u.pending.GetRefusals()) > 0):
		c.State = rollout.Unplaced
	case m == nil || m.known.State != placement.Ready:
		c.State = rollout.Away
	case !ro.machines.isCurrent(id, o):
		c.State = rollout.Changing
	case c.New && u.finished() && u.rec.Failure == "": // maybe on a machine that was cut off; its second run is stopped
		c.State = rollout.Finished
	default:
		c.State, c.Why = rollout.Judge(a.Assignment, o.Observed, c.New && !c.Untouched, ro.files.endingOf(u.name, a.File) != never)
		c.Unconfirmed = o.Generation < a.Generation && o.File == a.File && o.Reason == "" && o.Serves()
	}
	return c
}

// concludedMax is how many records are written together.
const concludedMax = registry.OpsMin - 20

// conclude writes what became of a new version: it has settled, or is rolled back for the
// reason why. Where that takes several transactions, the first marks one unit, and the
// last takes the mark away: a leader in between has to reach the same result.
func (ro *rollouts) conclude(g *group, verdict rollout.Step, now time.Time) (changes []change) {
	why := verdict.Why
	c := change{unit: g.units[0].name, note: noteSettled, reason: why}
	if why != "" {
		c.note = noteTakenBack
	}
	units := g.units
	if len(units) > concludedMax && g.verdict == nil {
		next := proto.CloneOf(units[0].rec)
		if next.Rollout.Failed, next.Rollout.Failure = why, verdict.Failure; why == "" {
			next.Rollout.Before = nil
		}
		c.put(registry.UnitKey(units[0].name), next, units[0].modified)
		return []change{c}
	}
	if len(units) > concludedMax {
		units = slices.DeleteFunc(slices.Clone(units), func(u *unitEntry) bool { return rollout.Verdict(u.rec) != nil })
	}
	for some := range slices.Chunk(units, concludedMax) { // all in one pass, since each pass reads the whole group
		part := change{unit: c.unit, note: c.note, reason: why}
		for _, u := range some {
			part.put(registry.UnitKey(u.name), ro.concluded(u, verdict, now), u.modified)
		}
		changes = append(changes, part)
	}
	if name, ok := c.unit.Template(); ok && why != "" && len(units) > 0 {
		rec, _ := ro.records.Get(registry.UnitKey(name))
		if next := rollout.TakeTemplateBack(read[registry.Unit](ro.records, rec), units[0].rec, why, now); next != nil {
			changes[0].put(rec.Key, next, rec.Modified)
		}
	}
	return changes
}

// concluded returns a unit's record after its rollout.
func (ro *rollouts) concluded(u *unitEntry, verdict rollout.Step, now time.Time) *registry.Unit {
	if verdict.Why == "" {
		next := proto.CloneOf(u.rec)
		next.Rollout = nil
		return next
	}
	before := u.rec.Rollout.Before
	next := rollout.TakeBack(u.rec, verdict, ro.files.alike(before.File, u.rec.File), now)
	if ro.standIns.spared(u) {
		next.RestartGeneration = 0
	}
	if ro.files.isJob(u) && !ro.runsEarlierVersion(u, before) { // whatever has run isn't run again
		next.Finished, next.Failure = next.Generation, ""
		if !u.rec.Rollout.SucceededBefore {
			why := verdict.Why
			if f := verdict.Failure; f.GetUnit() == string(u.name) && f.GetHostname() == "" {
				why = f.Cause
			}
			next.Failure = "no version has succeeded; the last failure: " + why
		}
	}
	return next
}

// waiting returns what a machine is told about a unit that waits for its turn: the
// previous version. It is nil if the machine gets the new one.
func (ro *rollouts) waiting(u *unitEntry, id registry.MachineID) *registry.Assignment {
	if u.rec.GetRollout() == nil || rollout.PhaseOf(u.rec) == rollout.Settled || ro.mayTake(unitCopy{u.name, id}) {
		return nil
	}
	has := u.assigned.at(id)
	if has.live() {
		if has.ForIngress || rollout.Took(u.rec, has.Assignment) {
			return nil
		}
		return has.Assignment
	}
	if ro.cluster.Unit(u.name).OnSeveral() {
		return nil
	}
	return ro.before(u) // it moves as it is
}

// before returns the assignment that a unit which waits for its turn has on the
// machine where it is so far; nil if it need not wait, or is nowhere.
func (ro *rollouts) before(u *unitEntry) *registry.Assignment {
	for id, a := range u.assigned.all() {
		if a.live() && !rollout.Took(u.rec, a.Assignment) && !ro.mayTake(unitCopy{u.name, id}) {
			return a.Assignment
		}
	}
	return nil
}

// fileNow is the file by which a unit is placed. As long as it waits for its turn, what
// its new version asks of machines doesn't count.
func (ro *rollouts) fileNow(u *unitEntry, before placement.Unit) unit.Hash {
	if u.rec.GetRollout() != nil && rollout.PhaseOf(u.rec) != rollout.Settled && !before.OnSeveral() {
		if a := ro.before(u); a != nil {
			file := a.File
			if last := u.rec.Rollout.Before.GetFile(); last != "" && ro.files.alike(file, last) {
				file = last // its machine may have kept an even older text; see textFor
			}
			if ro.files.has(unit.Hash(file)) {
				return unit.Hash(file)
			}
		}
	}
	return unit.Hash(u.rec.GetFile())
}

// guardDown updates a copy that doesn't serve only if that is still so. Such copies take a new
// version together, so a late write could stop all of them after they have come up.
func (ro *rollouts) guardDown(u *unitEntry, id registry.MachineID, c *change) {
	o := u.observed.at(id)
	serves := ro.machines.isCurrent(id, o) && o.Serves() && o.Generation >= u.assigned.at(id).GetGeneration()
	if ro.mayTake(unitCopy{u.name, id}) && !serves {
		c.guard(registry.ObservedKey(id, u.name), o.modified)
	}
}

func (ro *rollouts) mayTake(c unitCopy) bool {
	r := ro.byFamily[rollout.FamilyOf(c.unit)]
	return r != nil && r.may[c]
}
