package engine

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/rollout"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// roll is a template, or another unit, with a version that isn't everywhere yet.
// Only those few have a roll, so that the many others cost nothing here.
type roll struct {
	units map[unit.Name]bool // whose version it is
	news  bool               // something changed since it was last looked at
	due   time.Time          // when time alone changes the answer; zero: it doesn't
	seen  map[copyOf]sight
	may   map[copyOf]bool // the copies that may take the new version, as last decided
	// letBe are the units whose change came under an older leader, with its generation.
	letBe map[unit.Name]uint64
	// obstacles are the units whose turn it is, and whose new version no machine takes.
	obstacles map[unit.Name]obstacle
}

// copyOf is a unit on a machine.
type copyOf struct {
	unit    unit.Name
	machine registry.MachineID
}

// sight is since when a copy is seen to be as it is.
type sight struct {
	state      rollout.State
	generation uint64
	since      time.Time
}

// phase is how far a unit's rollout is.
type phase int

const (
	settled phase = iota // there is none
	forward              // it gets the new version, or is watched with it
	back                 // it gets the previous version back
)

// phaseOf reads a unit's records. An older clusterd changes a unit without
// updating its rollout, which then counts as over.
func phaseOf(u *unitEntry) phase {
	r := u.rec.GetRollout()
	switch {
	case r == nil || u.rec.Target != registry.Target_LAUNCHED:
	case r.Generation == u.rec.Generation:
		return forward
	case r.Failed != "" && r.Generation+1 == u.rec.Generation:
		return back
	}
	return settled
}

// familyOf returns the family within which a unit's copies change together.
func (x *index) familyOf(name unit.Name) unit.Name {
	if template, ok := name.Template(); ok {
		return template
	}
	return name
}

// noteRollout keeps which units have a rollout, and that something changed about one.
func (x *index) noteRollout(u *unitEntry) {
	if len(x.rolls) == 0 && u.rec.GetRollout() == nil {
		return
	}
	family := x.familyOf(u.name)
	r, now := x.rolls[family], phaseOf(u)
	if r == nil && now == settled {
		return
	}
	if r == nil {
		r = &roll{units: map[unit.Name]bool{}, seen: map[copyOf]sight{}, may: map[copyOf]bool{}, letBe: map[unit.Name]uint64{}, obstacles: map[unit.Name]obstacle{}}
		x.rolls[family] = r
	}
	r.news = true
	if setMember(r.units, u.name, now != settled); len(r.units) == 0 {
		delete(x.rolls, family)
	}
}

// noteOlderLeader notes which rollouts were handled by a leader that does not know about
// rollouts. Such a leader gives all copies the new version at once, and ends no rollout.
// The next leader, maybe days later, must not judge that version by what has happened to
// the unit since.
func (x *index) noteOlderLeader() {
	rec, led := x.records.Get(registry.LeaderKey)
	if !led || len(x.rolls) == 0 {
		return
	}
	if l, err := registry.Decode[registry.Leader](rec); err != nil || l.GetRollouts() {
		return
	}
	for _, r := range x.rolls {
		for name := range r.units {
			r.letBe[name] = x.recall(name).rec.GetGeneration()
		}
	}
}

// forget is called when others decide from now on.
func (r *roll) forget() {
	r.due = time.Time{}
	clear(r.seen)
	clear(r.obstacles)
	clear(r.may)
}

// nextRoll is when a rollout next advances by time alone; zero if never.
func (x *index) nextRoll() time.Time {
	var next time.Time
	for _, r := range x.rolls {
		next = earlier(next, r.due)
	}
	return next
}

// rollOn looks at the rollouts that have changed or are due. It returns the units
// that may take their new version now, or no longer may, and what has to be written
// about the others.
func (x *index) rollOn(now time.Time) (may []unit.Name, changes []change) {
	for _, family := range sortedKeys(x.rolls) {
		r := x.rolls[family]
		if !r.news && (r.due.IsZero() || now.Before(r.due)) {
			continue
		}
		r.news, r.due = false, time.Time{}
		for c := range r.may { // if it has lost its turn, its old version counts again
			may = append(may, c.unit)
		}
		clear(r.may)
		taken := 0 // how many healthy copies were taken
		for _, g := range x.groupsOf(r, now) {
			g.Others.Well -= taken
			next := rollout.Next(g.Group, now)
			if g.verdict != nil {
				next = *g.verdict
			} else if g.unplaceable != nil {
				next = rollout.Fail(g.unplaceable)
			}
			r.due = earlier(r.due, next.At)
			switch {
			case !g.Back && (next.Why != "" || next.Done):
				changes = append(changes, x.conclude(g, next, now))
			case next.Done: // until something changes about one of them
				for _, u := range g.units {
					delete(r.units, u.name)
				}
			}
			for _, i := range next.Take {
				r.may[g.copies[i]] = true
				may = append(may, g.copies[i].unit)
				if g.Copies[i].State == rollout.Well {
					taken++
				}
			}
		}
		if len(r.units) == 0 {
			delete(x.rolls, family)
		}
	}
	return may, changes
}

// group is what gets the same version.
type group struct {
	rollout.Group
	copies []copyOf // as Copies
	units  []*unitEntry
	// verdict is what was found already, when not all records could be written at once.
	verdict *rollout.Step
	// unplaceable says which unit finds no machine with the new version, and why.
	unplaceable *registry.RolloutFailure
}

// groupsOf are the groups of a family. Most have one.
func (x *index) groupsOf(r *roll, now time.Time) []*group {
	var groups []*group
	seen := map[copyOf]sight{}
	for _, name := range slices.SortedFunc(maps.Keys(r.units), inOrder) {
		u := x.recall(name)
		to := phaseOf(u)
		i := slices.IndexFunc(groups, func(g *group) bool { return g.Back == (to == back) && registry.SameText(g.units[0].rec, u.rec) })
		if i < 0 {
			i = len(groups)
			groups = append(groups, x.newGroup(u, to))
		}
		g := groups[i]
		if v := verdictOf(u); to == forward && v != nil {
			g.verdict = v
		} else if to == forward && r.letBe[name] == u.rec.Generation {
			g.verdict = &rollout.Step{Done: true}
		}
		r.judgeObstacle(g, u, now)
		g.units = append(g.units, u)
		copies := len(g.Copies)
		for id, a := range u.assigned.all() {
			if a.Assignment == nil || a.leaving() {
				continue
			}
			at := copyOf{name, id}
			c := x.look(u, id, a, g)
			was := r.seen[at]
			if c.Since = was.since; was.state != c.State || was.generation != a.Generation {
				c.Since = now
			}
			seen[at] = sight{c.State, a.Generation, c.Since}
			g.Copies, g.copies = append(g.Copies, c), append(g.copies, at)
		}
		if len(g.Copies) == copies && !u.finished() { // it is missing, which MinAvailable= must know
			c := rollout.Copy{Name: string(name), New: true, State: rollout.Changing}
			if u.pended != 0 && len(u.assigned) == 0 {
				c.State = rollout.Unplaced
			}
			g.Copies, g.copies = append(g.Copies, c), append(g.copies, copyOf{unit: name})
		}
	}
	r.seen = seen
	for _, g := range groups {
		x.countOthers(g)
	}
	return groups
}

// inOrder sorts web@2 before web@10.
func inOrder(a, b unit.Name) int {
	return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
}

func (x *index) newGroup(u *unitEntry, to phase) *group {
	is := x.cluster.Unit(u.name).Options
	return &group{Group: rollout.Group{MinAvailable: is.MinAvailable, Settle: is.UpdateSettle, Back: to == back}}
}

// countOthers counts the instances of a group's template that aren't in it.
func (x *index) countOthers(g *group) {
	if _, instance := g.units[0].name.Template(); !instance {
		return
	}
	g.Others.Launched, g.Others.Well = x.cluster.Instances(g.units[0].name)
	for _, u := range g.units {
		g.Others.Launched--
		if x.cluster.Unit(u.name).Active {
			g.Others.Well--
		}
	}
}

// took says that a machine was told of a unit's present version, or that it changes
// nothing there.
func took(u *registry.Unit, a *registry.Assignment) bool {
	return a.Generation >= u.Generation || registry.SameVersion(a, u) && a.Generation >= u.RestartGeneration
}

// look returns the state of a copy.
func (x *index) look(u *unitEntry, id registry.MachineID, a assignment, g *group) rollout.Copy {
	c := rollout.Copy{Name: string(u.name), New: took(u.rec, a.Assignment)}
	if x.cluster.Unit(u.name).Options.Global {
		c.Hostname = x.machine(id).name()
	}
	m, o := x.machines[id], u.observed.at(id)
	c.Untouched = c.New && !g.Back && a.File != u.rec.File && registry.SameExtras(u.rec.Rollout.GetBefore(), u.rec) &&
		x.alike(u.rec.Rollout.GetBefore().GetFile(), u.rec.File) // see textFor
	watched := c.New && !c.Untouched
	switch {
	case !c.New && m != nil && m.known.State == placement.Lost && len(u.pending.GetRefusals()) > 0:
		c.State = rollout.Unplaced
	case m == nil || m.known.State != placement.Ready:
		c.State = rollout.Away
	case watched && x.counts(id, o) && o.File == a.File && o.Active == "activating" && o.Health == "unhealthy":
		// Its start waits for a healthy container. The report may still be about the previous one.
		c.State, c.Why = rollout.Failing, unhealthy(o.Observed)
	case !x.counts(id, o) || o.Generation < a.Generation:
		c.State = rollout.Changing
	case !watched && serves(o.Observed):
		c.State = rollout.Well
	case !watched && o.Active == "inactive" && x.endingOf(u.name, a.File) != never:
		c.State = rollout.Finished
	case !watched:
		c.State = rollout.Changing
	default:
		c.State, c.Why = x.judgeCopy(u, a, o.Observed)
	}
	return c
}

// judgeCopy returns the state of a copy that has carried out what it was told.
func (x *index) judgeCopy(u *unitEntry, a assignment, o *registry.Observed) (rollout.State, string) {
	refused, _, _ := registry.CutRefusal(o.Reason)
	running := o.Active != "inactive" && o.Active != "failed" && o.Active != ""
	switch {
	case o.File != a.File && o.Reason == "":
		return rollout.Changing, ""
	case o.Reason != "" && (o.File != a.File || refused != "" || running): // it may be tried again, or go elsewhere
		return rollout.Failing, o.Reason
	case o.Reason != "":
		return rollout.Failed, o.Reason
	case o.Health == "unhealthy":
		return rollout.Failed, unhealthy(o)
	case o.Restarts > 0 || o.Sub == "auto-restart":
		return rollout.Failed, "it ended by itself" + ended(o)
	case serves(o):
		return rollout.Well, ""
	case running:
		return rollout.Changing, ""
	case o.Active != "failed" && x.endingOf(u.name, a.File) != never:
		return rollout.Finished, ""
	}
	return rollout.Failing, "it ended by itself" + ended(o)
}

func unhealthy(o *registry.Observed) string {
	return "it is unhealthy: " + cmp.Or(o.HealthReason, "its check fails")
}

// ended says how a unit's program ended, if that is known.
func ended(o *registry.Observed) string {
	if o.Result == "" || o.Result == "success" {
		return ""
	}
	return " (" + o.Result + ")"
}

// concludedMost is how many records are written together.
const concludedMost = registry.OpsMin - 20

// conclude writes what became of a new version: it has settled, or is rolled back for the
// reason why. Where that takes several transactions, the first marks one unit, and the
// last takes the mark away: a leader in between has to reach the same result.
func (x *index) conclude(g *group, verdict rollout.Step, now time.Time) change {
	why := verdict.Why
	c := change{unit: g.units[0].name, note: "new version settled", reason: why}
	if why != "" {
		c.note = "new version taken back"
	}
	units := g.units
	if len(units) > concludedMost && g.verdict == nil {
		next := proto.CloneOf(units[0].rec)
		if next.Rollout.Failed, next.Rollout.Failure = why, verdict.Failure; why == "" {
			next.Rollout.Before = nil
		}
		c.put(registry.UnitKey(units[0].name), next, units[0].modified)
		return c
	}
	if len(units) > concludedMost {
		units = slices.DeleteFunc(slices.Clone(units), func(u *unitEntry) bool { return verdictOf(u) != nil })
		units = units[:min(len(units), concludedMost)]
	}
	for _, u := range units {
		next := proto.CloneOf(u.rec)
		if next.Rollout = nil; why != "" {
			x.takeBack(u, next, why, now)
			next.Rollout.Failure = verdict.Failure
		}
		c.put(registry.UnitKey(u.name), next, u.modified)
	}
	if why != "" && len(units) > 0 {
		x.takeTemplateBack(&c, units[0], why, now)
	}
	return c
}

// takeTemplateBack gives a template back the text that its instances had, so that no new
// instance starts with the one that failed. One that was changed since stays as it is.
func (x *index) takeTemplateBack(c *change, instance *unitEntry, why string, now time.Time) {
	name, ok := instance.name.Template()
	if !ok {
		return
	}
	kv, _ := x.records.Get(registry.UnitKey(name))
	template := read[registry.Unit](x, kv)
	if template == nil || !registry.SameText(template, instance.rec) {
		return
	}
	kept := registry.Versions(template)
	i := slices.IndexFunc(kept, func(v *registry.UnitVersion) bool { return registry.SameText(v, instance.rec.Rollout.Before) })
	if i < 1 {
		return
	}
	next, before := proto.CloneOf(template), kept[i]
	next.Generation++
	next.Who, next.Why, next.ChangedUnixMs = "clusterd", why, now.UnixMilli()
	before.Who, before.Why, before.SubmittedUnixMs = next.Who, next.Why, next.ChangedUnixMs
	registry.AddVersion(next, before)
	next.History[1].Failed = why
	c.put(kv.Key, next, kv.Modified)
}

// verdictOf reads the mark that conclude leaves; nil when there is none.
func verdictOf(u *unitEntry) *rollout.Step {
	switch r := u.rec.Rollout; {
	case r.Failed != "":
		return &rollout.Step{Why: r.Failed, Failure: r.Failure}
	case r.Before == nil:
		return &rollout.Step{Done: true}
	}
	return nil
}

// takeBack gives a unit the version that it had before, in its next record.
func (x *index) takeBack(u *unitEntry, next *registry.Unit, why string, now time.Time) {
	before := proto.CloneOf(u.rec.Rollout.Before)
	failed := registry.Present(u.rec).GetNumber()
	next.Generation++
	next.RestartGeneration = 0
	if x.alike(before.File, u.rec.File) && !registry.SameExtras(before, u.rec) { // otherwise the change of file restarts it
		next.RestartGeneration = next.Generation
	}
	next.Who, next.Why, next.ChangedUnixMs = "clusterd", why, now.UnixMilli()
	if !registry.SameVersion(before, u.rec) {
		before.Who, before.Why, before.SubmittedUnixMs = next.Who, next.Why, next.ChangedUnixMs
		registry.AddVersion(next, before)
		next.History[1].Failed = why
	}
	if x.isJob(u) && !x.runsEarlierVersion(u, before) { // whatever has run isn't run again
		next.Finished, next.Failure = next.Generation, ""
		if !u.rec.Rollout.SucceededBefore {
			next.Failure = "no version has succeeded; the last: " + strings.TrimPrefix(why, string(u.name)+": ")
		}
	}
	next.Rollout = &registry.Rollout{Generation: u.rec.Generation, Failed: why, Number: failed}
}

// units are those whose records are written.
func (c *change) units() []unit.Name {
	var names []unit.Name
	for _, op := range c.ops {
		if name, ok := strings.CutPrefix(op.Key, registry.UnitsPrefix); ok {
			names = append(names, unit.Name(name))
		}
	}
	return names
}

// waiting returns what a machine is told about a unit that waits for its turn: the
// previous version. It is nil if the machine gets the new one.
func (x *index) waiting(u *unitEntry, id registry.MachineID) *registry.Assignment {
	if u.rec.GetRollout() == nil || phaseOf(u) == settled || x.mayTake(copyOf{u.name, id}) {
		return nil
	}
	has := u.assigned.at(id)
	if has.Assignment != nil && !has.leaving() {
		if took(u.rec, has.Assignment) {
			return nil
		}
		return has.Assignment
	}
	if x.cluster.Unit(u.name).Options.Global {
		return nil
	}
	return x.before(u) // it moves as it is
}

// before returns the assignment that a unit which waits for its turn has on the
// machine where it is so far; nil if it need not wait, or is nowhere.
func (x *index) before(u *unitEntry) *registry.Assignment {
	for id, a := range u.assigned.all() {
		if a.Assignment != nil && !a.leaving() && !took(u.rec, a.Assignment) && !x.mayTake(copyOf{u.name, id}) {
			return a.Assignment
		}
	}
	return nil
}

// fileNow is the file by which a unit is placed. As long as it waits for its turn, what
// its new version asks of machines doesn't count.
func (x *index) fileNow(u *unitEntry, before placement.Unit) unit.Hash {
	if u.rec.GetRollout() != nil && phaseOf(u) != settled && !before.Options.Global {
		if a := x.before(u); a != nil {
			file := a.File
			if last := u.rec.Rollout.Before.GetFile(); last != "" && x.alike(file, last) {
				file = last // its machine may have kept an even older text; see textFor
			}
			if f := x.files[unit.Hash(file)]; f != nil && f.modified != 0 {
				return unit.Hash(file)
			}
		}
	}
	return unit.Hash(u.rec.GetFile())
}

func (x *index) mayTake(c copyOf) bool {
	r := x.rolls[x.familyOf(c.unit)]
	return r != nil && r.may[c]
}
