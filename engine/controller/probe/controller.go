package probe

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/executable"
)

// AnswerWait is how long the units of a new probe wait for all machines that are ready to answer.
// Without it they would be reported as unplaceable for a moment, or go to the fastest machine.
const AnswerWait = 5 * time.Second

// Controller asks all machines for the paths, devices and programs that units need, and tells placement
// the answers.
type Controller struct {
	*state.State

	written  map[string]registry.Revision             // the modification of each probe's record
	lacking  map[string]registry.Revision             // needed subjects without one, as placement has them
	findings map[registry.MachineID]registry.Revision // the modification of each record
	young    map[string]time.Time                     // until when a subject's units wait for answers
	withheld map[unit.Name]bool                       // those units, and the ones that go with them
	skipped  map[unit.Name]bool                       // withheld when they were to be decided
	tried    map[string]time.Time                     // when a key's change is made again, unless it is seen
	news     bool                                     // answers have changed
}

// New returns the controller for a state that has no records yet.
func New(s *state.State) *Controller {
	return &Controller{
		State:   s,
		written: map[string]registry.Revision{}, lacking: map[string]registry.Revision{}, findings: map[registry.MachineID]registry.Revision{},
		young: map[string]time.Time{}, withheld: map[unit.Name]bool{}, skipped: map[unit.Name]bool{}, tried: map[string]time.Time{},
	}
}

// Attach implements [controller.Controller].
func (ps *Controller) Attach(h *controller.Hooks) {
	h.Watch(registry.ProbesPrefix, ps.applyProbe)
	h.Watch(registry.FindingsPrefix, ps.applyFindings)
	h.Watch(registry.MachinesPrefix, ps.applyMachine)
	h.Withholds.Add(ps.withholds)
	h.Pause.Add(ps.pause)
	h.Deadline.Add(ps.deadline)
}

func (ps *Controller) applyProbe(subject string, e registry.Event) {
	subject = strings.Clone(subject)
	delete(ps.lacking, subject)
	if ps.written[subject] = e.Modified; e.Deleted {
		delete(ps.written, subject)
		ps.Cluster.SetProbe(subject, 0)
	} else {
		ps.Cluster.SetProbe(subject, e.Created)
	}
	delete(ps.tried, e.Key)
	ps.news = true
}

func (ps *Controller) applyFindings(rest string, e registry.Event) {
	id := registry.MachineID(strings.Clone(rest))
	if ps.findings[id] = e.Modified; e.Deleted {
		delete(ps.findings, id)
	}
	ps.Cluster.SetFindings(id, state.ReadEvent[registry.Findings](ps.Records, e)) // what can't be read is no answer
	delete(ps.tried, e.Key)
	ps.news = true
}

func (ps *Controller) applyMachine(_ string, e registry.Event) {
	ps.news = ps.news || e.Deleted // units may wait for a removed one's answer
}

// Decide writes the missing probes, deletes the unused ones, and marks the units that have answers.
func (ps *Controller) Decide(now time.Time) (changes []state.Change) {
	maps.DeleteFunc(ps.tried, func(_ string, at time.Time) bool { return !now.Before(at) })
	for _, c := range slices.Concat(ps.ask(now), ps.collect()) {
		if key := c.Preconditions[0].Key; ps.tried[key].IsZero() {
			changes, ps.tried[key] = append(changes, c), now.Add(ps.Timing.Retry)
		}
	}
	slices.SortFunc(changes, func(a, b state.Change) int {
		return cmp.Compare(a.Preconditions[0].Key, b.Preconditions[0].Key)
	})
	if ps.news {
		ps.Queue.Mark(ps.Cluster.WaitingForSubjects()...)
		ps.news = false
	}
	ps.withhold(now)
	return changes
}

// ask writes the probes that are missing.
func (ps *Controller) ask(now time.Time) (changes []state.Change) {
	for subject := range ps.lacking {
		if !ps.Cluster.NeedsSubject(subject) {
			delete(ps.lacking, subject)
			ps.Cluster.SetProbe(subject, 0)
		}
	}
	var paths, programs []string
	for subject := range ps.Cluster.Subjects() {
		if ps.written[subject] == 0 {
			paths = append(paths, subject)
		}
	}
	written := 0 // for programs, which have a limit of their own so that they crowd out no device
	for subject := range ps.Cluster.Executables() {
		switch {
		case !ps.Cluster.IsOnlyExecuted(subject):
		case ps.written[subject] == 0:
			programs = append(programs, subject)
		default:
			written++
		}
	}
	changes = ps.askFor(paths, registry.ProbesMax-len(ps.written)+written, now)
	return append(changes, ps.askFor(programs, executable.ProbedMax-written, now)...)
}

// askFor writes the probes for as many subjects as there is room for.
func (ps *Controller) askFor(missing []string, room int, now time.Time) (changes []state.Change) {
	// Those that may be on their way already come first, or they would exceed the limit.
	slices.SortFunc(missing, func(a, b string) int {
		return cmp.Or(cmp.Compare(ps.lacking[b], ps.lacking[a]), cmp.Compare(a, b))
	})
	for i, subject := range missing {
		revision := placement.ProbeOverLimit
		if i < room {
			c := state.Change{Note: "machines asked for a path, device or program", Reason: subject}
			c.Put(registry.ProbeKey(subject), &registry.Probe{}, 0)
			changes, revision = append(changes, c), placement.ProbeUnwritten
		}
		if ps.lacking[subject] == revision {
			continue
		}
		ps.lacking[subject] = revision
		if ps.Cluster.SetProbe(subject, revision); revision == placement.ProbeUnwritten {
			ps.young[subject] = now.Add(AnswerWait)
		}
	}
	return changes
}

// collect deletes the probes that no unit needs, and after the last of them the findings.
func (ps *Controller) collect() (changes []state.Change) {
	for subject, at := range ps.written {
		if !ps.Cluster.NeedsSubject(subject) {
			c := state.Change{Note: "probe collected", Reason: subject}
			c.Delete(registry.ProbeKey(subject), at)
			changes = append(changes, c)
		}
	}
	if len(ps.written)+len(ps.lacking) == 0 {
		for id, at := range ps.findings {
			c := state.Change{Note: "findings collected", Machine: id}
			c.Delete(registry.FindingsKey(id), at)
			changes = append(changes, c)
		}
	}
	return changes
}

// withhold finds the units that wait for first answers, and marks those that no longer do.
func (ps *Controller) withhold(now time.Time) {
	var next []unit.Name
	for subject, until := range ps.young {
		if now.Before(until) && !ps.Cluster.Answered(subject) {
			next = append(next, ps.Cluster.SubjectUsers(subject)...)
		} else {
			delete(ps.young, subject)
		}
	}
	clear(ps.withheld)
	for ; len(next) > 0; next = next[1:] {
		if name := next[0]; !ps.withheld[name] {
			ps.withheld[name] = true
			next = append(append(next, ps.Cluster.Group(name)...), ps.Cluster.Followers(name)...)
			for _, peer := range ps.Cluster.Unit(name).Options.MachineOf { // it prefers a machine that suits its follower
				if len(ps.Cluster.PlacedOn(unit.Name(peer))) == 0 {
					next = append(next, unit.Name(peer))
				}
			}
		}
	}
	for name := range ps.skipped {
		if !ps.withheld[name] {
			delete(ps.skipped, name)
			ps.Queue.Mark(name)
		}
	}
}

func (ps *Controller) withholds(name unit.Name) bool {
	if ps.withheld[name] {
		ps.skipped[name] = true
	}
	return ps.withheld[name]
}

func (ps *Controller) deadline() (next time.Time) {
	for _, times := range []map[string]time.Time{ps.young, ps.tried} {
		for _, at := range times {
			next = state.Earlier(next, at)
		}
	}
	return next
}

func (ps *Controller) pause() {
	clear(ps.young)
	clear(ps.tried)
	ps.withhold(time.Time{})
}
