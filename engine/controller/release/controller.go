package release

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/controller/release/steps"
	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"google.golang.org/protobuf/proto"
)

// Controller takes sets from one release to the next. Package steps decides; the controller gathers
// its input, and turns its decisions into changes. It also keeps the files of earlier releases.
type Controller struct {
	*state.State
	volumes  Volumes
	rollouts Rollouts

	leading bool // a time in the past would wake a standby without end

	kept     map[string]map[string][]unit.Hash // the files of each release, by set and release
	underWay map[string]*releaseState          // by set
	held     map[string]map[unit.Name]bool     // by set, so that a hold outlasts a release that is superseded
}

// New returns the controller for a state that has no records yet.
func New(s *state.State, volumes Volumes, rollouts Rollouts) *Controller {
	return &Controller{
		State: s, volumes: volumes, rollouts: rollouts,
		held: map[string]map[unit.Name]bool{}, kept: map[string]map[string][]unit.Hash{}, underWay: map[string]*releaseState{},
	}
}

// Attach implements [controller.Controller].
func (rs *Controller) Attach(h *controller.Hooks) {
	h.Watch(registry.SetsPrefix, rs.apply)
	h.DescribeUnit.Add(rs.placeNewVolume)
	h.UnitSynced.Add(rs.note)
	rs.rollouts.Allow(rs.migrationBefore, rs.retriesOf)
	h.Resume.Add(rs.resume)
	h.Pause.Add(rs.pause)
	h.Deadline.Add(rs.deadline)
}

// releaseState is a release that is under way. Only the units that it touches are in memory.
type releaseState struct {
	*steps.Release
	record   *registry.Set
	modified registry.Revision
	err      error // why its content can't be read
	members  map[unit.Name]*steps.Member
	stale    map[unit.Name]bool // members whose records or conditions have to be read again
	due      time.Time          // when to decide again at the latest; zero: when something changes
	hasJobs  bool               // whose work is tracked

	hasStakes bool // see readStakes

	fronts      map[unit.Name]bool   // see findFronts
	seen        time.Time            // when this engine first decided on it
	hasUpdated  bool                 // a running service, so that the fronts are watched
	lastRetries map[unit.Name]uint32 // see retriesOf
	crashLoops  map[unit.Name]crashLoop
}

var errRestored = errors.New("the cluster was restored or recovered while it was under way; apply the directory again")

// atOnce is a time that has always come.
var atOnce = time.Unix(0, 0)

// apply takes the record of a set.
func (rs *Controller) apply(set string, e registry.Event) {
	record := state.ReadEvent[registry.Set](rs.Records, e)
	rs.keepFiles(set, record)
	latest, r := apps.Latest(record), rs.underWay[set]
	if r != nil && (!apps.UnderWay(latest) || r.Id != latest.Id) {
		rs.untieNewVolumes(r)
		rs.endWatches(r)
	}
	if !apps.UnderWay(latest) {
		delete(rs.underWay, set)
		rs.hold(set, nil)
		rs.Cluster.SetSuccession(set, placement.Succession{})
		return
	}
	if r == nil || r.Id != latest.Id {
		content, err := apps.Content(rs.Records, latest)
		r = &releaseState{Release: steps.New(set, latest, content), err: err, members: map[unit.Name]*steps.Member{}, stale: map[unit.Name]bool{}}
		for _, s := range r.Steps {
			for _, m := range s.Members {
				r.members[m.Name], r.stale[m.Name] = m, true
			}
		}
		r.lastRetries = map[unit.Name]uint32{}
		r.crashLoops = map[unit.Name]crashLoop{}
		rs.findFronts(r, content)
		rs.underWay[set] = r
	}
	r.Release.Release, r.record, r.modified, r.due = latest, record, e.Modified, atOnce
	rs.Cluster.SetSuccession(set, r.succession())
}

// keepFiles counts the references of a set's releases to files.
func (rs *Controller) keepFiles(set string, record *registry.Set) {
	before, now := rs.kept[set], map[string][]unit.Hash{}
	for _, r := range apps.All(record) {
		key := fmt.Sprint(r.Id, r.Parts) // a waiting release gets other content at its turn
		now[key] = before[key]
		if now[key] != nil {
			delete(before, key)
			continue
		}
		files := map[unit.Hash]bool{}
		for _, h := range r.Parts {
			files[unit.Hash(h)] = true
		}
		for v := range apps.Versions(rs.Records, r) {
			files[unit.Hash(v.File)] = true
		}
		for h := range files {
			now[key] = append(now[key], h)
			rs.Files.Count(h, 1)
		}
	}
	for _, files := range before {
		for _, h := range files {
			rs.Files.Count(h, -1)
		}
	}
	if rs.kept[set] = now; len(now) == 0 {
		delete(rs.kept, set)
	}
}

// note is called when something has changed about a unit.
func (rs *Controller) note(u *state.Unit, _ *placement.Unit) {
	for _, r := range rs.underWay {
		if r.hasUpdated && r.fronts[u.Name] {
			r.due = atOnce
		}
		if r.members[u.Name] != nil {
			r.stale[u.Name] = true
			rs.noteMigration(r, u)
		}
	}
}

// resume is called when this engine is elected. The times since when units are well begin again.
func (rs *Controller) resume() {
	rs.leading = true
	for set, r := range rs.underWay {
		r.due = atOnce
		rs.hold(set, state.SortedKeys(r.members)) // until it has decided, which rollouts do before it
		for name, m := range r.members {
			m.Condition, r.stale[name] = steps.Condition{}, true
		}
	}
}

// pause is called when another engine decides from now on.
func (rs *Controller) pause() { rs.leading = false }

// deadline is when a release next advances by time alone; zero if never.
func (rs *Controller) deadline() (next time.Time) {
	if !rs.leading {
		return next
	}
	for _, r := range rs.underWay {
		next = state.Earlier(next, r.due)
	}
	return next
}

// Decide returns what has to be written for the releases that have changed or are due. A release
// from before a restore fails: the units may have changed since it stopped.
func (rs *Controller) Decide(now time.Time) (changes []state.Change) {
	for _, set := range state.SortedKeys(rs.underWay) {
		r := rs.underWay[set]
		isDue := len(r.stale) > 0 || !r.due.IsZero() && !now.Before(r.due)
		for name := range r.stale {
			rs.read(r.members[name], now)
			rs.noteJob(r, r.members[name], now)
		}
		if changed := rs.readDatasets(r); !changed && !isDue {
			continue
		}
		r.stale = state.Emptied(r.stale)
		rs.readStakes(r)
		rs.readFronts(r)
		if until := rs.baselineTime(r, now); now.Before(until) {
			r.due = until
			continue
		}
		d := steps.Next(r.Release, now)
		if r.modified <= rs.RestoredAt { // a small backup is written in one transaction
			r.err = errRestored
		}
		if r.err != nil {
			d = steps.Decision{Phase: registry.ReleasePhase_RELEASE_FAILED, Failure: &registry.ReleaseFailure{Cause: r.err.Error()}}
		}
		r.due = d.At
		rs.hold(set, d.Held)
		for _, w := range d.Writes {
			if rs.Records.Unit(w.Name).Record.GetGeneration() == w.Record.GetGeneration() { // or its event is on the way
				changes = append(changes, rs.write(r, w, now))
			}
		}
		if len(d.StoppedFirst) > 0 {
			changes = append(changes, r.noteStops(d.StoppedFirst))
			r.due = now.Add(rs.Timing.Retry)
		}
		if d.Phase != registry.ReleasePhase_RELEASE_UNSPECIFIED {
			changes, r.due = append(changes, rs.enter(r, d, now)), now.Add(rs.Timing.Retry)
		}
	}
	return changes
}

// read updates a member's record and condition.
func (rs *Controller) read(m *steps.Member, now time.Time) {
	u, was := rs.Records.Unit(m.Name), m.Condition
	same := m.Record.GetGeneration() == u.Record.GetGeneration()
	m.Record, m.Condition = u.Record, rs.ConditionOf(u)
	m.Migrates = rs.addMigration(rolling.Migration{}, u).UnderWay
	m.Pace = rs.paceOf(m, u)
	m.Stopping = rs.stoppingOf(m, u)
	m.Restarted = was.Restarted
	if m.Restarts > was.Restarts {
		m.Restarted = now
	}
	if m.State == steps.Healthy && m.Restarts != was.Restarts {
		same = false // it is another run
	}
	if m.State == steps.Busy && m.AwaitsListener != was.AwaitsListener || m.Install != was.Install {
		same = false // it is another part of its start
	}
	if m.Since = was.Since; !same || m.State != was.State || m.Machine != was.Machine || was.Since.IsZero() {
		m.Since = now
	}
}

// write returns the change of a unit's record. It doesn't commit once the release is superseded.
func (rs *Controller) write(r *releaseState, w steps.Write, now time.Time) state.Change {
	u := rs.Records.Unit(w.Name)
	w.Record = u.Record
	generation := registry.NextGeneration(lastGeneration(u), &registry.Cluster{Epoch: rs.Identity.Epoch})
	c := state.Change{Unit: w.Name, Note: "unit changed by a release", Reason: fmt.Sprintf("release %d of %s: %s", r.Number, r.Set, w.Action)}
	c.Require(registry.SetKey(r.Set), r.modified)
	c.Put(registry.UnitKey(w.Name), steps.Record(r.Release, w, releaseFiles{rs.State}, generation, now), u.Modified)
	return c
}

// lastGeneration is the highest generation that the unit or any of its machines has had.
func lastGeneration(u *state.Unit) uint64 {
	last := u.Record.GetGeneration()
	for _, a := range u.Assigned.All() {
		last = max(last, a.GetGeneration())
	}
	for _, o := range u.Observed.All() {
		last = max(last, o.GetGeneration())
	}
	return last
}

// namedMax is how many jobs and how many dead machines a release's record names.
const namedMax = 20

// enter returns the change that begins a release's next phase.
func (rs *Controller) enter(r *releaseState, d steps.Decision, now time.Time) state.Change {
	record := proto.CloneOf(r.record)
	next := apps.Latest(record)
	if next.Phase = d.Phase; !apps.UnderWay(next) {
		next.EndedUnixMs = now.UnixMilli()
	}
	if d.Failure != nil {
		next.Failure = d.Failure
		rs.locate(d.Failure)
	}
	if d.Unknown != nil {
		next.Unknown = d.Unknown
		rs.locate(d.Unknown)
	}
	if d.Phase == registry.ReleasePhase_RELEASE_BACK {
		next.JobsRun = r.jobsRun(releaseFiles{rs.State}, next.Failure)
		if failed := r.members[unit.Name(next.Failure.GetUnit())]; failed != nil && !next.Failure.Unplaceable {
			apps.NoteFailedImages(record, failed.ReleaseUnits)
		}
	}
	rs.noteData(r, d, next)
	dead := map[string]bool{}
	for name := range r.members {
		for _, m := range rs.deadMachinesOf(rs.Records.Unit(name)) {
			dead[m.Name()] = true
		}
	}
	next.DeadMachines = slices.Sorted(maps.Keys(dead))[:min(len(dead), namedMax)]
	c := state.Change{Note: "release advanced", Event: registry.EventRelease, Reason: apps.Describe(r.Set, next)}
	if d.Phase != registry.ReleasePhase_RELEASE_REMOVING { // that is no news
		c.Set = r.Set
	}
	c.Put(registry.SetKey(r.Set), record, r.modified)
	return c
}

// locate fills in the machine of a failure, or its name.
func (rs *Controller) locate(f *registry.ReleaseFailure) {
	if f.Rollout && !f.Unplaceable {
		for id, a := range rs.Records.Unit(unit.Name(f.Unit)).Assigned.All() {
			if m := rs.Machines.ByID[id]; m != nil && a.Live() && (f.Hostname == "" || f.Hostname == m.Name()) {
				f.Machine = string(id)
			}
		}
	}
	if m := rs.Machines.ByID[registry.MachineID(f.Machine)]; m != nil {
		f.Hostname = m.Name()
		if u := rs.Records.Unit(unit.Name(f.Unit)); u.Record != nil && u.Observed.At(m.ID).GetFile() != "" {
			f.LoadedSinceUnixMs = registry.FirstSubmitted(u.Record).UnixMilli()
		}
	}
}

// jobsRun are the jobs that have succeeded in this release, or that may finish after its failure, sorted.
func (r *releaseState) jobsRun(files steps.Files, failure *registry.ReleaseFailure) (names []string) {
	for _, name := range state.SortedKeys(r.members) {
		m := r.members[name]
		ran := m.Record.GetRelease().GetId() == r.Id && registry.IsFinished(m.Record) && m.Record.Failure == "" && m.Record.Rollout.GetFailed() == ""
		isNewRun := m.Again || !m.Before.GetFinished() || m.Before.Version.File != m.Record.GetFile() ||
			steps.HasNewArguments(files, name, m.Record, m.Before.Version.Secrets)
		hasSucceeded := ran && !m.Want.GetFinished() && isNewRun
		if (hasSucceeded || r.LetsFinish(m, failure)) && len(names) < namedMax {
			names = append(names, string(name))
		}
	}
	return names
}

// releaseFiles is what package steps needs to know of files.
type releaseFiles struct{ *state.State }

func (fs releaseFiles) Alike(a, b string) bool { return fs.Files.Alike(a, b) }

func (fs releaseFiles) IsJob(name unit.Name, file string) bool {
	return fs.Files.EndingOf(name, file) >= state.JobOnce
}

func (fs releaseFiles) Remains(name unit.Name, file string) bool {
	text := fs.Records.Text(unit.Hash(file))
	if !bytes.Contains(text, []byte("RemainAfterExit")) { // which spares the parsing of most files
		return false
	}
	f, err := unit.Parse(string(name), text) // as it was written: a .volume file is rendered to such a unit
	return err == nil && f.IsOneshot() && !f.IsJob()
}

func (fs releaseFiles) Arguments(name unit.Name, file string) []string {
	loaded, err := container.Load(name, fs.Records.Text(unit.Hash(file)))
	if err != nil {
		return nil // such a unit doesn't run
	}
	return loaded.File.ArgumentSecrets(name)
}

func (fs releaseFiles) MayMove(name unit.Name, a, b string) bool {
	return container.MayMove(name, fs.Records.Text(unit.Hash(a)), fs.Records.Text(unit.Hash(b)))
}
