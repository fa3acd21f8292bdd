package agent

import (
	"time"

	"github.com/clusterd/clusterd/agent/runtime/continuity"
	"github.com/clusterd/clusterd/registry"
)

// timings measures what systemd does not keep: how long a unit's start has waited, how long its previous
// run lasted, since when it is dead, and how often it is killed for memory. With these, status tells when
// a problem begins and ends.
type timings struct {
	waitingSince time.Time
	runStart     time.Time // of the last run that was seen
	runRestarts  uint32    // systemd's count when that run began
	hasEnded     bool      // the end of that run was seen, too
	previousRun  time.Duration
	repeats      bool // as in registry.Observed
	deadSince    time.Time
	deadIn       uint64 // the generation of deadSince
	kills        memoryKills
}

// resume continues the measurements of an earlier clusterd in this boot. Without them, a problem that
// was repaired would begin again.
func (t *timings) resume(o *registry.Observed) {
	t.runStart = fromMicros(o.MainStartUnixUs)
	t.runRestarts = o.Restarts
	t.hasEnded = o.Sub == "auto-restart"
	t.previousRun = time.Duration(o.PreviousRunMs) * time.Millisecond
	t.repeats = o.Repeats
	t.deadSince = fromMicros(o.DeadSinceUnixUs)
	t.deadIn = o.Generation
	t.kills = memoryKills{o.OomKills, fromMicros(o.LastOomUnixUs), time.Duration(o.OomPauseMs) * time.Millisecond}
}

func fromMicros(us int64) time.Time {
	if us == 0 {
		return time.Time{}
	}
	return time.UnixMicro(us)
}

// noteDeath adds to the report of a launched unit since when it is inactive. Whether it may be is for status to say.
func (t *timings) noteDeath(o *registry.Observed, want *Desired, now time.Time) {
	if want == nil { // the registry has yet to say, as after a restore
		return
	}
	switch isDead := want.launches() && o.Generation == want.Generation && o.Active == "inactive"; {
	case !isDead:
		t.deadSince = time.Time{}
	case t.deadSince.IsZero() || t.deadIn != o.Generation:
		t.deadSince = now
		t.deadIn = o.Generation
	}
	o.DeadSinceUnixUs = micros(t.deadSince)
}

// memoryKills is the series of a unit's latest kills for memory.
type memoryKills struct {
	count uint32
	last  time.Time
	pause time.Duration // the longest in the series; 0: it has one kill
}

// after returns the series once the service manager has counted these kills. Its time of the last kill
// counts only for a new one: after a restart of clusterd, it is the time of that restart.
func (k memoryKills) after(count uint32, last time.Time) memoryKills {
	if count == 0 {
		return memoryKills{}
	}
	if count <= k.count {
		return memoryKills{count, k.last, k.pause}
	}
	next := memoryKills{count: count, last: last}
	if pause := last.Sub(k.last); k.count > 0 && pause < registry.OOMPauseMax {
		next.pause = max(k.pause, pause, time.Millisecond)
	} else if count-k.count > 1 {
		next.pause = time.Millisecond
	}
	return next
}

// annotate notes a unit's state, and adds the measurements to its report.
func (t *timings) annotate(o *registry.Observed, s Status, now time.Time) {
	if !o.Cause().IsProgress() {
		t.waitingSince = time.Time{}
	} else if t.waitingSince.IsZero() {
		t.waitingSince = now
	}
	o.WaitingSinceUnixUs = micros(t.waitingSince)
	if !o.Gone {
		t.kills = t.kills.after(s.OOMKills, s.LastOOM)
		o.LastOomUnixUs = micros(t.kills.last)
		o.OomPauseMs = t.kills.pause.Milliseconds()
	}
	t.noteRun(s)
	if s.Restarts > 0 && t.previousRun > 0 {
		o.PreviousRunMs = max(t.previousRun.Milliseconds(), 1)
	}
	o.Repeats = t.repeats && (s.Restarts > 0 || s.Sub == "auto-restart")
}

func (t *timings) noteRun(s Status) {
	if s.PreviousResult != "" && s.PreviousResult != "success" { // a start can fail before it has a main process
		t.repeats = false
	}
	t.runRestarts = min(t.runRestarts, s.Restarts) // a reload resets the count
	if s.MainStart.IsZero() {
		return
	}
	if !s.MainStart.Equal(t.runStart) {
		isNextRun := s.Restarts != t.runRestarts              // or else nsrun has made its container the main process
		if isNextRun && !t.hasEnded && !t.runStart.IsZero() { // the pause was too short to be seen
			t.noteEnd(s.MainStart, s.PreviousResult)
		}
		t.runStart = s.MainStart
		t.runRestarts = s.Restarts
		t.hasEnded = false
	}
	// systemd announces a new process before the new state, which may thus be the previous run's.
	if s.Sub == "auto-restart" && !t.hasEnded && s.Since.After(t.runStart) {
		t.noteEnd(s.Since, s.PreviousResult)
		t.hasEnded = true
	}
}

// noteEnd tells a crash from the end of a worker that exits on purpose, to be started afresh.
func (t *timings) noteEnd(at time.Time, result string) {
	t.previousRun = at.Sub(t.runStart)
	t.repeats = result == "success" && t.previousRun >= continuity.SteadyRun
}
