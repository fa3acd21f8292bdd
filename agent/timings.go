package agent

import (
	"time"

	"github.com/clusterd/clusterd/registry"
)

// timings measures what systemd does not keep: how long a unit's start has waited, and how long
// its previous run lasted. With these, status tells a stuck start and the end of a crash loop.
type timings struct {
	waitingSince time.Time
	runStart     time.Time // of the last run that was seen
	hasEnded     bool      // the end of that run was seen, too
	previousRun  time.Duration
}

// annotate notes a unit's state, and adds the measurements to its report.
func (t *timings) annotate(o *registry.Observed, s Status, now time.Time) {
	if !o.Cause().IsProgress() {
		t.waitingSince = time.Time{}
	} else if t.waitingSince.IsZero() {
		t.waitingSince = now
	}
	o.WaitingSinceUnixUs = micros(t.waitingSince)
	t.noteRun(s)
	if s.Restarts > 0 && t.previousRun > 0 {
		o.PreviousRunMs = max(t.previousRun.Milliseconds(), 1)
	}
}

func (t *timings) noteRun(s Status) {
	if s.MainStart.IsZero() {
		return
	}
	if !s.MainStart.Equal(t.runStart) {
		if !t.hasEnded && !t.runStart.IsZero() { // the pause was too short to be seen
			t.previousRun = s.MainStart.Sub(t.runStart)
		}
		t.runStart = s.MainStart
		t.hasEnded = false
	}
	// systemd announces a new process before the new state, which may thus be the previous run's.
	if s.Sub == "auto-restart" && !t.hasEnded && s.Since.After(t.runStart) {
		t.previousRun = s.Since.Sub(t.runStart)
		t.hasEnded = true
	}
}
