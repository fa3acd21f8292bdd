package schedule

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Tracker follows the timers of one machine. It keeps a file for each, so that the next
// clusterd of this boot knows as much. Its methods may be called from any goroutine, and do
// nothing for a timer that it does not track.
type Tracker struct {
	dir string
	log *slog.Logger

	mu     sync.Mutex
	timers map[unit.Name]record
}

// record is what is known of one timer.
type record struct {
	State       *registry.TimerState `json:"state"`                 // replaced, never changed
	Service     unit.Name            `json:"service,omitempty"`     // that it starts
	UnderWay    bool                 `json:"underWay,omitempty"`    // its unfinished run began here
	Interrupted int64                `json:"interrupted,omitempty"` // when its service was stopped in the middle of a run
	Rebooted    bool                 `json:"rebooted,omitempty"`    // it was here before this boot, and was not started since
}

// Open reads what an earlier Tracker left in dir, which lasts for one boot.
func Open(dir string, log *slog.Logger) (*Tracker, error) {
	t := &Tracker{dir: dir, log: log, timers: map[unit.Name]record{}}
	files, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the state of timers: %w", err)
	}
	for _, f := range files {
		var r record
		text, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if name := unit.Name(f.Name()); err == nil && name.Type() == "timer" && json.Unmarshal(text, &r) == nil {
			t.timers[name] = r
		}
	}
	return t, nil
}

// Track adds what the cluster knows of a timer, and tracks it from now on. lastTrigger is when
// it last elapsed, for a report without a state.
func (t *Tracker) Track(u unit.Name, s *registry.TimerState, lastTrigger int64) {
	t.mu.Lock()
	if _, tracked := t.timers[u]; !tracked {
		t.timers[u] = record{}
	}
	t.mu.Unlock()
	t.update(u, func(r *record) { r.merge(s, lastTrigger) })
}

// Rebooted adds what this machine reported of a timer before its boot.
func (t *Tracker) Rebooted(u unit.Name, o *registry.Observed) {
	if o.Timer != nil {
		t.Track(u, nil, 0)
	}
	t.update(u, func(r *record) {
		r.merge(o.Timer, o.LastTriggerUnixUs)
		r.Rebooted = true
	})
}

func (r *record) merge(s *registry.TimerState, last int64) {
	if r.State = registry.MergeTimers(r.State, s); last > r.State.TriggeredUnixUs {
		r.State = registry.MergeTimers(r.State, &registry.TimerState{CoveredUnixUs: last, TriggeredUnixUs: last, StartedUnixUs: last, EndedUnixUs: last})
	}
}

// Plan returns how to start a timer now; nil if it is not tracked.
func (t *Tracker) Plan(u unit.Name, timer unit.Timer, generation uint64, now time.Time) *Start {
	r, tracked := t.get(u)
	if !tracked {
		return nil
	}
	was := r.State
	if r.UnderWay && r.Interrupted < was.TriggeredUnixUs { // the timer restarts, and its run goes on
		was = registry.MergeTimers(was, &registry.TimerState{EndedUnixUs: was.TriggeredUnixUs})
	}
	start := Resume(timer, was, generation, r.Rebooted, now)
	return &start
}

// Starting is called before the steps that start a timer as planned; nil is no plan.
func (t *Tracker) Starting(u unit.Name, start *Start) {
	if start == nil || start.State == nil {
		return
	}
	t.update(u, func(r *record) {
		s := registry.MergeTimers(r.State, start.State)
		s.Generation, s.SinceUnixUs = start.State.Generation, start.State.SinceUnixUs
		s.Schedule = start.State.Schedule
		s.DueUnixUs = start.State.DueUnixUs
		*r = record{State: s, Service: r.Service}
	})
}

// Observation is what the service manager shows of a timer and its service. Times are in microseconds
// of Unix time, 0 for none.
type Observation struct {
	Service unit.Name // empty: not known
	// Generation is the one that the timer is active for; 0: it isn't, or that is changing.
	Generation uint64
	// Changed is when the timer's state last changed, Triggered when it last elapsed.
	Changed, Triggered int64
	// Schedule is that of its file, see [unit.Timer]. Due is when it elapses next.
	Schedule string
	Due      int64
	// Running says that a run is under way.
	Running bool
	// HeldBack says that the service may not start just now. It is started later for what
	// elapses meanwhile, if the timer is still here then.
	HeldBack bool
	// Leaving says that the timer is on its way off the machine, where a run may have ended
	// because of that.
	Leaving bool
	// ServiceStarted and ServiceEnded are of the service's last run on this machine.
	ServiceStarted, ServiceEnded int64
}

// Observe takes in what a timer shows now, and returns its state; nil if it is not tracked.
func (t *Tracker) Observe(u unit.Name, seen Observation) *registry.TimerState {
	return t.update(u, func(r *record) { r.observe(seen) }).State
}

func (r *record) observe(seen Observation) {
	s := registry.MergeTimers(r.State, nil)
	r.State = s
	if seen.Service != "" {
		r.Service = seen.Service
	}
	if seen.Generation != 0 {
		if s.Generation == 0 && s.TriggeredUnixUs == 0 && seen.Triggered == 0 { // it was started before it was tracked
			s.SinceUnixUs, s.CoveredUnixUs = seen.Changed, seen.Changed
		}
		s.Generation = seen.Generation
		if s.Schedule == "" || s.Schedule == seen.Schedule {
			s.Schedule = seen.Schedule
			s.DueUnixUs = max(s.DueUnixUs, seen.Due)
		}
	}
	if seen.Triggered > s.CoveredUnixUs { // otherwise it is only the stamp
		s.CoveredUnixUs, s.TriggeredUnixUs, r.UnderWay = seen.Triggered, seen.Triggered, true
	}
	s.StartedUnixUs = max(s.StartedUnixUs, s.TriggeredUnixUs, seen.ServiceStarted)
	if seen.HeldBack && r.UnderWay && seen.ServiceStarted < s.TriggeredUnixUs {
		r.Interrupted = max(r.Interrupted, s.TriggeredUnixUs)
	}
	if seen.Running || seen.Leaving || r.Interrupted >= s.StartedUnixUs {
		return
	}
	// systemd tells of a trigger a moment before it tells that the timer is running.
	if r.UnderWay && seen.Changed > s.TriggeredUnixUs {
		s.EndedUnixUs, r.UnderWay = max(s.EndedUnixUs, seen.Changed), false
	}
	s.EndedUnixUs = max(s.EndedUnixUs, seen.ServiceEnded)
}

// Interrupt notes that a timer's service is stopped in the middle of a run, so that this run
// stays unfinished. A zero time takes that back.
func (t *Tracker) Interrupt(u unit.Name, at time.Time) {
	t.update(u, func(r *record) {
		if r.Interrupted = 0; !at.IsZero() {
			r.Interrupted = at.UnixMicro()
		}
	})
}

// Service returns the unit that a timer starts, and whether a run that it began here is unfinished.
func (t *Tracker) Service(u unit.Name) (service unit.Name, underWay bool) {
	r, _ := t.get(u)
	return r.Service, r.UnderWay
}

// TimersOf returns the timers that start a service, sorted.
func (t *Tracker) TimersOf(service unit.Name) []unit.Name {
	return t.find(func(r record) bool { return r.Service == service })
}

// Timers returns all timers that are tracked, sorted.
func (t *Tracker) Timers() []unit.Name { return t.find(func(record) bool { return true }) }

// AnyUnderWay reports whether some timer has begun a run here that is unfinished.
func (t *Tracker) AnyUnderWay() bool {
	return len(t.find(func(r record) bool { return r.UnderWay })) > 0
}

func (t *Tracker) find(matches func(record) bool) []unit.Name {
	t.mu.Lock()
	defer t.mu.Unlock()
	var found []unit.Name
	for u, r := range t.timers {
		if matches(r) {
			found = append(found, u)
		}
	}
	slices.Sort(found)
	return found
}

// Forget ends the tracking of a timer.
func (t *Tracker) Forget(u unit.Name) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, tracked := t.timers[u]; !tracked {
		return
	}
	delete(t.timers, u)
	if err := os.Remove(filepath.Join(t.dir, string(u))); err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.log.Warn("state of a timer not removed", "unit", u, "error", err)
	}
}

func (t *Tracker) get(u unit.Name) (record, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r, tracked := t.timers[u]
	return r, tracked
}

// update changes a timer's record, and returns it.
func (t *Tracker) update(u unit.Name, change func(*record)) record {
	t.mu.Lock()
	defer t.mu.Unlock()
	was, tracked := t.timers[u]
	if !tracked {
		return was
	}
	r := was
	if change(&r); proto.Equal(r.State, was.State) {
		r.State = was.State
	}
	if r == was {
		return r
	}
	t.timers[u] = r
	if err := t.write(u, r); err != nil {
		t.log.Warn("state of a timer not saved for a restart of clusterd", "unit", u, "error", err)
	}
	return r
}

// write replaces a timer's file. The directory lives in memory, so nothing is synced.
func (t *Tracker) write(u unit.Name, r record) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(t.dir, 0o755); err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(t.dir, string(u)), text, 0o644)
}
