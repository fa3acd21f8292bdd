package notify

import (
	"cmp"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/clusterd/clusterd/registry/status/attention"
)

const (
	// quietTime is how long a message waits for further findings, such as the units of a dead machine.
	quietTime = 10 * time.Second
	// gatherMax ends that wait while findings keep coming.
	gatherMax = time.Minute
	// warningTime is how long a finding that is not Bad must last. Reboots and catching up end sooner.
	warningTime = time.Minute
	// clearTime is how long a finding must be absent to be over.
	clearTime = 30 * time.Second
)

// identity is what stays the same while a finding lasts.
type identity struct{ subject, kind uint64 }

func identityOf(p attention.Problem) identity {
	return identity{hash(p.Subject), hash(p.Kind + " " + strconv.FormatBool(p.Bad))}
}

func hash(text string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(text))
	return h.Sum64()
}

// finding is a problem, with the times at which it was first and last seen.
type finding struct {
	attention.Problem
	identity
	first, last time.Time
}

// ripe is when it has lasted long enough for a message.
func (f finding) ripe() time.Time {
	if f.Bad {
		return f.first.Add(quietTime)
	}
	return f.first.Add(warningTime)
}

// tracker has the findings of the last clearTime, so that one that comes and goes stays one finding.
// It is never changed, and its zero value has seen nothing.
type tracker struct {
	now       time.Time // of the last look
	sureSince time.Time // since when all looks were complete; zero: the last was not
	findings  map[identity]finding
	undecided map[uint64]bool      // subjects whose problem, if they had one, may not be over
	busySince map[uint64]time.Time // when the work began that is in progress on a subject
	absences  absences
}

// after returns the tracker after a look at the cluster.
func (t tracker) after(problems []attention.Problem, now time.Time) tracker {
	next := tracker{now: now, sureSince: cmp.Or(t.sureSince, now), findings: map[identity]finding{}, undecided: map[uint64]bool{}, busySince: map[uint64]time.Time{}}
	for _, p := range problems {
		id := identityOf(p)
		if p.GracePeriod > 0 {
			next.busySince[id.subject] = cmp.Or(t.busySince[id.subject], now)
			p.Undecided = now.Sub(next.busySince[id.subject]) < p.GracePeriod
		}
		if p.Undecided || p.Acknowledged != nil { // neither news, nor over
			next.undecided[id.subject] = true
			continue
		}
		if _, twice := next.findings[id]; !twice {
			next.findings[id] = finding{p, id, cmp.Or(t.findings[id].first, now), now}
		}
		if p.Unknown {
			next.sureSince = time.Time{}
		}
	}
	for id, f := range t.findings {
		if _, present := next.findings[id]; !present && now.Sub(f.last) < clearTime {
			next.findings[id] = f
		}
	}
	return next
}

// unsure returns the tracker after a look that failed.
func (t tracker) unsure() tracker {
	t.sureSince = time.Time{}
	t.absences = nil
	return t
}

// sure reports whether the findings that the tracker lacks have been absent for clearTime.
func (t tracker) sure() bool { return !t.sureSince.IsZero() && t.now.Sub(t.sureSince) >= clearTime }

// isQuiet reports whether nothing is pending, so that only a change or much time can bring news.
func (t tracker) isQuiet() bool { return t.sure() && len(t.findings) == 0 && len(t.absences) == 0 }

// sorted returns the findings in a fixed order: machines first, as the likely cause of
// the rest, then the worst.
func (t tracker) sorted() []finding {
	rank := func(f finding) (r int) {
		if f.Machine == "" {
			r += 2
		}
		if !f.Bad {
			r++
		}
		return r
	}
	return slices.SortedFunc(maps.Values(t.findings), func(a, b finding) int {
		return cmp.Or(rank(a)-rank(b), cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Kind, b.Kind))
	})
}
