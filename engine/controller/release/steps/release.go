package steps

import (
	"time"

	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/unit"
)

// Release is a release that is under way, with its units as the cluster has them.
type Release struct {
	*registry.Release
	Set   string
	Steps []Step // each after those that it waits for

	Datasets []Dataset // by name; only needed once a job has had its turn
	Fronts   []Front

	sparedJobs []*registry.SparedJob
}

// Step is units that change together.
type Step struct {
	*registry.ReleaseStep
	Members []*Member // only those that the release touches
}

// Member is one unit of a release.
type Member struct {
	Name unit.Name
	*registry.ReleaseUnits
	Record *registry.Unit // nil: there is none
	Condition
	apps.Stake      // only known once the release goes back
	extra      bool // it is an instance that was added to others
	step       int  // its index in Release.Steps
}

// Condition is how a unit is doing with its present record.
type Condition struct {
	State    State
	Since    time.Time          // since when it is in that state, as far as is known
	Why      string             // it is Failing, Failed or Unplaced
	Machine  registry.MachineID // where it is Failing or Failed, or else where it is; empty: nowhere
	Told     bool               // all its machines that are alive were given the record
	Settle   time.Duration      // its UpdateSettle=
	Started  bool               // a copy runs, or is restarted by systemd
	Restarts uint32             // of all copies
	Migrates bool               // a copy reports that its clients may fail
	// Restarted is when Restarts last rose, as far as is known; zero: it has not.
	Restarted time.Time
	// Confirmed says that each copy has passed its health check, or its program has ended well.
	Confirmed bool
	// FailsOver says that it is Stranded only until its machine is fenced.
	FailsOver bool
	// NeverFinishes says that its record never tells of its end: it is global, or no job.
	NeverFinishes bool
	// Install is how far the machines are with a unit that they only load, for another unit to start: Busy,
	// Failing, or else less. Why and Machine go with Failing.
	Install State
	Evidence
	Pace
	Stopping
}

// State is the worst state among a unit's copies. The order is from good to bad.
type State int

const (
	Stranded State = iota // all its copies are on dead machines, and stay there
	Done                  // it has stopped as asked, or is a job that has succeeded
	Healthy               // it does what it is for
	Busy                  // the engine or a machine is working on it
	Unplaced              // no machine takes it
	Failing               // it doesn't work, but may still recover
	Failed
)

func (s State) String() string {
	return [...]string{"stranded", "done", "healthy", "busy", "unplaced", "failing", "failed"}[s]
}

// New returns a release whose members have no records or conditions yet.
func New(set string, r *registry.Release, content *registry.ReleaseContent) *Release {
	release := &Release{Release: r, Set: set, sparedJobs: content.GetSparedJobs()}
	families := map[unit.Name]bool{} // that had units before
	for name, units := range apps.Units(content) {
		if units.Before != nil && !name.IsTemplate() {
			families[rolling.FamilyOf(name)] = true
		}
	}
	for _, s := range content.GetSteps() {
		step := Step{ReleaseStep: s}
		for _, units := range s.Units {
			for _, name := range units.Names {
				if units.Touched {
					m := &Member{Name: unit.Name(name), ReleaseUnits: units, step: len(release.Steps)}
					m.extra, step.Members = units.Before == nil && families[rolling.FamilyOf(m.Name)], append(step.Members, m)
				}
			}
		}
		release.Steps = append(release.Steps, step)
	}
	return release
}

// Earlier returns the members of other services that a member comes after, directly or not.
func (r *Release) Earlier(m *Member) (earlier []*Member) {
	needed := make([]bool, len(r.Steps))
	r.addNeeded(needed, m.step, nil)
	for i, s := range r.Steps[:m.step] {
		if !needed[i] {
			continue
		}
		for _, other := range s.Members {
			if other.service() != m.service() {
				earlier = append(earlier, other)
			}
		}
	}
	return earlier
}

// Action is what a write does to a unit.
type Action int

const (
	Prepare Action = iota // create it without starting it, so that placement sees the whole set
	Reserve               // only submit it: a unit that is still running holds what it needs
	Take                  // give it what the release wants
	Stop                  // take it off its machine, before it is removed
	Remove
	Undo  // give it what it had before
	Track // note what has become of a job's work
)

func (a Action) String() string {
	return [...]string{"prepare", "reserve", "take", "stop", "remove", "undo", "track"}[a]
}

// Write is a change of one unit's record.
type Write struct {
	Action Action
	*Member
	Step *Step
}

// Decision is what to do now. It has writes or a new phase, never both.
type Decision struct {
	Writes  []Write
	Held    []unit.Name              // whose rollouts are not to go beyond their first copy
	Phase   registry.ReleasePhase    // unspecified: it stays
	Failure *registry.ReleaseFailure // with a new phase; nil: there is none, or it is known already
	Unknown *registry.ReleaseFailure // with a new phase: why the release is not known to work
	At      time.Time                // when to ask again at the latest; zero: when something changes

	// StoppedFirst are to be added to the release's record before anything else happens.
	StoppedFirst []string
	// Kept and Downgrades come with the end of a release that has gone back.
	Kept       []string
	Downgrades []*registry.Downgrade
}

// hasCome reports whether a time has come, and asks for another look when it will have.
func (d *Decision) hasCome(at, now time.Time) bool {
	if now.Before(at) && (d.At.IsZero() || at.Before(d.At)) {
		d.At = at
	}
	return !now.Before(at)
}

// Next says what to do about a release now.
func Next(r *Release, now time.Time) Decision {
	switch r.Phase {
	case registry.ReleasePhase_RELEASE_FORWARD:
		d := r.forward(now)
		if names := r.stoppedFirst(d.Phase == registry.ReleasePhase_RELEASE_BACK); len(names) > 0 {
			return Decision{StoppedFirst: names, Held: d.Held}
		}
		return d
	case registry.ReleasePhase_RELEASE_REMOVING:
		return r.remove()
	case registry.ReleasePhase_RELEASE_BACK:
		return r.retreat(now).back()
	}
	return Decision{}
}

// at reports whether this release has brought a unit to a stage.
func (r *Release) at(m *Member, stage registry.ReleaseStage) bool {
	mark := m.Record.GetRelease()
	return mark.GetId() == r.Id && mark.GetStage() == stage
}

// exists reports whether the unit is there, and is not being destroyed.
func (m *Member) exists() bool { return m.Record != nil && m.Record.Target != registry.Target_GONE }

// foreign reports whether the unit has joined another set since the release was made, or was
// created by someone else under a name that was free then.
func (r *Release) foreign(m *Member) bool {
	if !m.exists() || m.Record.Set == r.Set {
		return false
	}
	if m.Before == nil && m.Record.Set == "" && m.Record.Target == registry.Target_INACTIVE && m.Name != rolling.FamilyOf(m.Name) {
		return false // the engine has made this instance for a unit that requires it
	}
	return m.Before == nil || m.Before.Set != m.Record.Set
}

// replaced reports whether a person has given the unit a third text since the release was made.
func (r *Release) replaced(m *Member) bool {
	u := m.Record
	if !m.exists() || len(u.History) == 0 || u.Generation == u.Release.GetGeneration() {
		return false
	}
	v := u.History[0]
	return v.SubmittedUnixMs >= r.SubmittedUnixMs && v.Who != rolling.Engine && !v.Handler &&
		u.File != m.Want.GetVersion().GetFile() && u.File != m.Before.GetVersion().GetFile()
}

// remove destroys the units that the release lacks, and then ends it.
func (r *Release) remove() (d Decision) {
	for i := range r.Steps {
		for _, m := range r.Steps[i].Members {
			if m.Want == nil && m.exists() && m.Record.Set == r.Set {
				d.Writes = append(d.Writes, Write{Remove, m, &r.Steps[i]})
			}
		}
	}
	switch {
	case len(d.Writes) > 0:
	case r.Failure != nil:
		d.Phase = registry.ReleasePhase_RELEASE_FAILED
	default:
		d.Phase = registry.ReleasePhase_RELEASE_GOOD
	}
	return d
}
