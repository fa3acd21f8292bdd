package engine

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// answerWait is how long the units of a new probe wait for all machines that are ready to answer.
// Without it they would be reported as unplaceable for a moment, or go to the fastest machine.
const answerWait = 5 * time.Second

// probes asks all machines for the paths and devices that units need, and tells placement
// the answers.
type probes struct {
	cluster *placement.Cluster
	records *records
	queue   *queue
	retry   time.Duration

	written  map[string]registry.Revision             // the modification of each probe's record
	lacking  map[string]registry.Revision             // needed subjects without one, as placement has them
	findings map[registry.MachineID]registry.Revision // the modification of each record
	young    map[string]time.Time                     // until when a subject's units wait for answers
	withheld map[unit.Name]bool                       // those units, and the ones that go with them
	skipped  map[unit.Name]bool                       // withheld when they were to be decided
	tried    map[string]time.Time                     // when a key's change is made again, unless it is seen
	news     bool                                     // answers have changed
}

func newProbes(cluster *placement.Cluster, records *records, queue *queue, retry time.Duration) *probes {
	return &probes{
		cluster: cluster, records: records, queue: queue, retry: retry,
		written: map[string]registry.Revision{}, lacking: map[string]registry.Revision{}, findings: map[registry.MachineID]registry.Revision{},
		young: map[string]time.Time{}, withheld: map[unit.Name]bool{}, skipped: map[unit.Name]bool{}, tried: map[string]time.Time{},
	}
}

func (ps *probes) apply(e registry.Event) {
	if subject, ok := strings.CutPrefix(e.Key, registry.ProbesPrefix); ok {
		subject = strings.Clone(subject)
		delete(ps.lacking, subject)
		if ps.written[subject] = e.Modified; e.Deleted {
			delete(ps.written, subject)
			ps.cluster.SetProbe(subject, 0)
		} else {
			ps.cluster.SetProbe(subject, e.Created)
		}
	} else if rest, ok := strings.CutPrefix(e.Key, registry.FindingsPrefix); ok {
		id := registry.MachineID(strings.Clone(rest))
		if ps.findings[id] = e.Modified; e.Deleted {
			delete(ps.findings, id)
		}
		ps.cluster.SetFindings(id, readEvent[registry.Findings](ps.records, e)) // what can't be read is no answer
	} else if !e.Deleted || !strings.HasPrefix(e.Key, registry.MachinesPrefix) { // units may wait for a removed one's answer
		return
	}
	delete(ps.tried, e.Key)
	ps.news = true
}

func (ps *probes) prepare(now time.Time) (changes []change) {
	maps.DeleteFunc(ps.tried, func(_ string, at time.Time) bool { return !now.Before(at) })
	for _, c := range slices.Concat(ps.ask(now), ps.collect()) {
		if key := c.guards[0].Key; ps.tried[key].IsZero() {
			changes, ps.tried[key] = append(changes, c), now.Add(ps.retry)
		}
	}
	slices.SortFunc(changes, func(a, b change) int { return cmp.Compare(a.guards[0].Key, b.guards[0].Key) })
	if ps.news {
		ps.queue.mark(ps.cluster.WaitingForSubjects()...)
		ps.news = false
	}
	ps.withhold(now)
	return changes
}

// ask writes the probes that are missing.
func (ps *probes) ask(now time.Time) (changes []change) {
	for subject := range ps.lacking {
		if !ps.cluster.NeedsSubject(subject) {
			delete(ps.lacking, subject)
			ps.cluster.SetProbe(subject, 0)
		}
	}
	var missing []string
	for subject := range ps.cluster.Subjects() {
		if ps.written[subject] == 0 {
			missing = append(missing, subject)
		}
	}
	// Those that may be on their way already come first, or they would exceed the limit.
	slices.SortFunc(missing, func(a, b string) int {
		return cmp.Or(cmp.Compare(ps.lacking[b], ps.lacking[a]), cmp.Compare(a, b))
	})
	for i, subject := range missing {
		state := placement.ProbeOverLimit
		if len(ps.written)+i < registry.ProbesMax {
			c := change{note: "machines asked for a path or device", reason: subject}
			c.put(registry.ProbeKey(subject), &registry.Probe{}, 0)
			changes, state = append(changes, c), placement.ProbeUnwritten
		}
		if ps.lacking[subject] == state {
			continue
		}
		ps.lacking[subject] = state
		if ps.cluster.SetProbe(subject, state); state == placement.ProbeUnwritten {
			ps.young[subject] = now.Add(answerWait)
		}
	}
	return changes
}

// collect deletes the probes that no unit needs, and after the last of them the findings.
func (ps *probes) collect() (changes []change) {
	for subject, at := range ps.written {
		if !ps.cluster.NeedsSubject(subject) {
			c := change{note: "probe collected", reason: subject}
			c.delete(registry.ProbeKey(subject), at)
			changes = append(changes, c)
		}
	}
	if len(ps.written)+len(ps.lacking) == 0 {
		for id, at := range ps.findings {
			c := change{note: "findings collected", machine: id}
			c.delete(registry.FindingsKey(id), at)
			changes = append(changes, c)
		}
	}
	return changes
}

// withhold finds the units that wait for first answers, and marks those that no longer do.
func (ps *probes) withhold(now time.Time) {
	var next []unit.Name
	for subject, until := range ps.young {
		if now.Before(until) && !ps.cluster.Answered(subject) {
			next = append(next, ps.cluster.SubjectUsers(subject)...)
		} else {
			delete(ps.young, subject)
		}
	}
	clear(ps.withheld)
	for ; len(next) > 0; next = next[1:] {
		if name := next[0]; !ps.withheld[name] {
			ps.withheld[name] = true
			next = append(append(next, ps.cluster.Group(name)...), ps.cluster.Followers(name)...)
		}
	}
	for name := range ps.skipped {
		if !ps.withheld[name] {
			delete(ps.skipped, name)
			ps.queue.mark(name)
		}
	}
}

func (ps *probes) withholds(name unit.Name) bool {
	if ps.withheld[name] {
		ps.skipped[name] = true
	}
	return ps.withheld[name]
}

func (ps *probes) deadline() (next time.Time) {
	for _, times := range []map[string]time.Time{ps.young, ps.tried} {
		for _, at := range times {
			next = earlier(next, at)
		}
	}
	return next
}

func (ps *probes) pause() {
	clear(ps.young)
	clear(ps.tried)
	ps.withhold(time.Time{})
}
