package engine

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/release"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/sets"
	"github.com/clusterd/clusterd/unit"
)

// releases takes sets from one release to the next. Package release decides; releases gathers
// its input, and turns its decisions into changes. It also keeps the files of earlier releases.
type releases struct {
	conditions
	retry time.Duration // after which a change that has not committed is decided again

	leading bool // a time in the past would wake a standby without end

	kept     map[string]map[string][]unit.Hash // the files of each release, by set and ID
	underWay map[string]*releaseState          // by set
}

// releaseState is a release that is under way. Only the units that it touches are in memory.
type releaseState struct {
	*release.Release
	record   *registry.Set
	modified registry.Revision
	err      error // why its content can't be read
	members  map[unit.Name]*release.Member
	stale    map[unit.Name]bool // members whose records or conditions have to be read again
	due      time.Time          // when to decide again at the latest; zero: when something changes
}

var errRestored = errors.New("the cluster was restored or recovered while it was under way; apply the directory again")

// atOnce is a time that has always come.
var atOnce = time.Unix(0, 0)

// apply takes the record of a set.
func (rs *releases) apply(set string, e registry.Event) {
	record := readEvent[registry.Set](rs.records, e)
	rs.keepFiles(set, record)
	latest, r := sets.Latest(record), rs.underWay[set]
	if !sets.UnderWay(latest) {
		delete(rs.underWay, set)
		return
	}
	if r == nil || r.Id != latest.Id {
		content, err := sets.Content(rs.records, latest)
		r = &releaseState{Release: release.New(set, latest, content), err: err, members: map[unit.Name]*release.Member{}, stale: map[unit.Name]bool{}}
		for _, s := range r.Steps {
			for _, m := range s.Members {
				r.members[m.Name], r.stale[m.Name] = m, true
			}
		}
		rs.underWay[set] = r
	}
	r.Release.Release, r.record, r.modified, r.due = latest, record, e.Modified, atOnce
}

// keepFiles counts the references of a set's releases to files.
func (rs *releases) keepFiles(set string, record *registry.Set) {
	before, now := rs.kept[set], map[string][]unit.Hash{}
	for _, r := range record.GetReleases() {
		if now[r.Id] = before[r.Id]; now[r.Id] != nil {
			delete(before, r.Id)
			continue
		}
		files := map[unit.Hash]bool{}
		for _, h := range r.Parts {
			files[unit.Hash(h)] = true
		}
		for v := range sets.Versions(rs.records, r) {
			files[unit.Hash(v.File)] = true
		}
		for h := range files {
			now[r.Id] = append(now[r.Id], h)
			rs.files.count(h, 1)
		}
	}
	for _, files := range before {
		for _, h := range files {
			rs.files.count(h, -1)
		}
	}
	if rs.kept[set] = now; len(now) == 0 {
		delete(rs.kept, set)
	}
}

// note is called when something has changed about a unit.
func (rs *releases) note(name unit.Name) {
	for _, r := range rs.underWay {
		if r.members[name] != nil {
			r.stale[name] = true
		}
	}
}

// resume is called when this engine is elected. The times since when units are well begin again.
func (rs *releases) resume() {
	rs.leading = true
	for _, r := range rs.underWay {
		r.due = atOnce
		for name, m := range r.members {
			m.Condition, r.stale[name] = release.Condition{}, true
		}
	}
}

// pause is called when another engine decides from now on.
func (rs *releases) pause() { rs.leading = false }

// deadline is when a release next advances by time alone; zero if never.
func (rs *releases) deadline() (next time.Time) {
	if !rs.leading {
		return next
	}
	for _, r := range rs.underWay {
		next = earlier(next, r.due)
	}
	return next
}

// decide returns what has to be written for the releases that have changed or are due. restored
// is when the registry was last restored: the units may have changed since an older release stopped.
func (rs *releases) decide(cluster registry.Identity, restored registry.Revision, now time.Time) (changes []change) {
	for _, set := range sortedKeys(rs.underWay) {
		r := rs.underWay[set]
		if len(r.stale) == 0 && (r.due.IsZero() || now.Before(r.due)) {
			continue
		}
		for name := range r.stale {
			rs.read(r.members[name], now)
		}
		r.stale = emptied(r.stale)
		d := release.Next(r.Release, now)
		if r.modified <= restored { // a small backup is written in one transaction
			r.err = errRestored
		}
		if r.err != nil {
			d = release.Decision{Phase: registry.ReleasePhase_RELEASE_FAILED, Failure: &registry.ReleaseFailure{Cause: r.err.Error()}}
		}
		r.due = d.At
		for _, w := range d.Writes {
			if rs.records.unit(w.Name).rec.GetGeneration() == w.Record.GetGeneration() { // or its event is on the way
				changes = append(changes, rs.write(r, w, cluster, now))
			}
		}
		if d.Phase != registry.ReleasePhase_RELEASE_UNSPECIFIED {
			changes, r.due = append(changes, rs.enter(r, d, now)), now.Add(rs.retry)
		}
	}
	return changes
}

// read updates a member's record and condition.
func (rs *releases) read(m *release.Member, now time.Time) {
	u, was := rs.records.unit(m.Name), m.Condition
	same := m.Record.GetGeneration() == u.rec.GetGeneration()
	m.Record, m.Condition = u.rec, rs.of(u)
	if m.Since = was.Since; !same || m.State != was.State || m.Machine != was.Machine || was.Since.IsZero() {
		m.Since = now
	}
}

// write returns the change of a unit's record. It doesn't commit once the release is superseded.
func (rs *releases) write(r *releaseState, w release.Write, cluster registry.Identity, now time.Time) change {
	u := rs.records.unit(w.Name)
	w.Record = u.rec
	generation := registry.NextGeneration(u.lastGeneration(), &registry.Cluster{Epoch: cluster.Epoch})
	c := change{unit: w.Name, note: "unit changed by a release", reason: fmt.Sprintf("release %d of %s: %s", r.Number, r.Set, w.Action)}
	c.guard(registry.SetKey(r.Set), r.modified)
	c.put(registry.UnitKey(w.Name), release.Record(r.Release, w, releaseFiles{rs.files}, generation, now), u.modified)
	return c
}

// lastGeneration is the highest generation that the unit or any of its machines has had.
func (u *unitEntry) lastGeneration() uint64 {
	last := u.rec.GetGeneration()
	for _, a := range u.assigned.all() {
		last = max(last, a.GetGeneration())
	}
	for _, o := range u.observed.all() {
		last = max(last, o.GetGeneration())
	}
	return last
}

// namedMax is how many jobs and how many dead machines a release's record names.
const namedMax = 20

// enter returns the change that begins a release's next phase.
func (rs *releases) enter(r *releaseState, d release.Decision, now time.Time) change {
	record := proto.CloneOf(r.record)
	next := sets.Latest(record)
	if next.Phase = d.Phase; !sets.UnderWay(next) {
		next.EndedUnixMs = now.UnixMilli()
	}
	if d.Failure != nil {
		next.Failure = d.Failure
		rs.locate(d.Failure)
	}
	if d.Phase == registry.ReleasePhase_RELEASE_BACK {
		next.JobsRun = r.jobsRun()
	}
	dead := map[string]bool{}
	for name := range r.members {
		for _, m := range rs.deadMachinesOf(rs.records.unit(name)) {
			dead[m.name()] = true
		}
	}
	next.DeadMachines = slices.Sorted(maps.Keys(dead))[:min(len(dead), namedMax)]
	c := change{note: noteRelease, reason: sets.Describe(r.Set, next)}
	if d.Phase != registry.ReleasePhase_RELEASE_REMOVING { // that is no news
		c.set = r.Set
	}
	c.put(registry.SetKey(r.Set), record, r.modified)
	return c
}

// locate fills in the machine of a failure, or its name.
func (rs *releases) locate(f *registry.ReleaseFailure) {
	if f.Rollout && !f.Unplaceable {
		for id, a := range rs.records.unit(unit.Name(f.Unit)).assigned.all() {
			if m := rs.machines.byID[id]; m != nil && a.live() && (f.Hostname == "" || f.Hostname == m.name()) {
				f.Machine = string(id)
			}
		}
	}
	if m := rs.machines.byID[registry.MachineID(f.Machine)]; m != nil {
		f.Hostname = m.name()
		if u := rs.records.unit(unit.Name(f.Unit)); u.rec != nil && u.observed.at(m.id).GetFile() != "" {
			f.LoadedSinceUnixMs = registry.FirstSubmitted(u.rec).UnixMilli()
		}
	}
}

// jobsRun are the jobs that have succeeded in this release, sorted.
func (r *releaseState) jobsRun() (names []string) {
	for _, name := range sortedKeys(r.members) {
		m := r.members[name]
		ran := m.Record.GetRelease().GetId() == r.Id && registry.IsFinished(m.Record) && m.Record.Failure == "" && m.Record.Rollout.GetFailed() == ""
		if ran && !m.Want.GetFinished() && (m.Again || !m.Before.GetFinished() || m.Before.Version.File != m.Record.File) && len(names) < namedMax {
			names = append(names, string(name))
		}
	}
	return names
}

// releaseFiles is what package release needs to know of files.
type releaseFiles struct{ *files }

func (fs releaseFiles) Alike(a, b string) bool { return fs.alike(a, b) }

func (fs releaseFiles) IsJob(name unit.Name, file string) bool {
	return fs.endingOf(name, file) >= jobOnce
}

func (fs releaseFiles) MayMove(name unit.Name, a, b string) bool {
	var options [2]unit.Options
	for i, h := range []string{a, b} {
		if f, err := unit.Parse(string(name), fs.records.text(unit.Hash(h))); err == nil {
			options[i], _ = f.Options(name) // a unit with bad options is not placed at all
		}
	}
	return options[0].MayMove(&options[1])
}
