package visits

import (
	"maps"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/evidence"
)

// SlowAfter is how long a request may wait for the header of its response before it is [Slow].
const SlowAfter = 5 * time.Second

// Outcome is how an attempt has ended. A response with a 4xx has none.
type Outcome int

// The outcomes.
const (
	Served  Outcome = iota
	Failed          // a server error, a refused connection, or a broken response
	Unready         // one of those that a program causes while it starts
	// Slow is a timeout, or a client that has given up. It is a failure only at a path that is usually
	// quick, since long polls look the same.
	Slow
)

// FailureOf returns the outcome of a server error.
func FailureOf(status int) Outcome {
	if status == http.StatusInternalServerError {
		return Failed
	}
	return Unready
}

// Visit is one attempt to pass a visitor's request to an instance.
type Visit struct {
	Client   netip.Prefix
	IsWrite  bool
	IsProbed bool // see [evidence.Habit]
	// Hashes: of its method and path, of those and its client, and of all of it. The last is zero if not known.
	Target, Habit, Exact uint64
}

// Run is one start of a watched instance. Zero stands for all instances that are not watched.
type Run struct {
	ingress.InstanceID
	Start int64
}

// Log has the visits of one route. The zero value is empty. It is safe for concurrent use.
type Log struct {
	mu      sync.Mutex
	history *history // nil before the first visit
	trials  map[Run]*trial
}

// Add counts a visit.
func (l *Log) Add(at Run, v Visit, outcome Outcome) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.history == nil {
		l.history = &history{}
	}
	counts := l.counts(v, outcome)
	hasFailed := outcome != Served
	if at != (Run{}) {
		if t := l.trials[at]; t != nil && counts {
			t.addNew(v, outcome, l.history)
		}
		return
	}
	for _, t := range l.trials {
		if counts {
			t.addOld(v, hasFailed)
		}
	}
	l.history.age()
	l.history.count(v.Target, hasFailed)
	if counts {
		l.history.of(v.IsWrite).Count(hasFailed)
		l.history.count(v.Habit, hasFailed)
		l.history.count(v.Exact, hasFailed)
	}
}

// counts leaves out the slow requests that may be long polls.
func (l *Log) counts(v Visit, outcome Outcome) bool {
	return outcome != Slow || isReliable(l.history.tally(v.Target))
}

func isReliable(t evidence.Tally) bool {
	const successesMin = 3
	return t.Total-t.Failed >= successesMin && !t.MostlyFails()
}

// Read returns the visits of a run since the first call with this round.
func (l *Log) Read(run Run, round int) evidence.Visits {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.trials[run]
	if t == nil || t.round != round {
		t = newTrial(round, l.history)
	}
	if l.trials == nil {
		l.trials = map[Run]*trial{}
	}
	l.trials[run] = t
	return t.read()
}

// Keep forgets the runs that are no longer watched.
func (l *Log) Keep(isWatched func(Run) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.trials, func(run Run, _ *trial) bool { return !isWatched(run) })
}
