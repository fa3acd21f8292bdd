package failures

import (
	"cmp"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// A service keeps restarting from loopRestarts restarts on, each within loopPause of the one before it.
// Upgrades and operators cause fewer.
const (
	loopRestarts = 3
	loopPause    = 30 * time.Second
)

// Status is what systemd says of a service, or of its trigger.
type Status struct {
	Active   string
	Result   string
	Restarts uint32 // by systemd itself, or by the trigger after a failure
}

// Tracker remembers the recent restarts of services. Its zero value has seen none.
type Tracker struct {
	seen map[unit.Name]streak
}

// streak is a series of restarts without a pause of loopPause.
type streak struct {
	total  uint32 // systemd's count
	length uint32
	last   time.Time
}

// after returns the streak once systemd's count is total.
func (s streak) after(total uint32, now time.Time) streak {
	if total < s.total || now.Sub(s.last) >= loopPause { // a start by hand may reset the count
		s.length = 0
	}
	if total > s.total {
		s.length += total - s.total
		s.last = now
	}
	s.total = total
	return s
}

// Note takes the statuses of all services that systemd has, and returns the failed ones.
func (t *Tracker) Note(statuses map[unit.Name]Status, now time.Time) registry.FailedServices {
	failed := registry.FailedServices{}
	seen := map[unit.Name]streak{}
	for name, s := range statuses {
		seen[name] = streak{total: s.Restarts}
		if before, isKnown := t.seen[name]; isKnown {
			seen[name] = before.after(s.Restarts, now)
		}
		switch {
		case seen[name].length >= loopRestarts:
			failed[name] = registry.ResultRestarts
		case s.Active == "failed":
			failed[name] = cmp.Or(s.Result, "failed")
		}
	}
	t.seen = seen
	return failed
}
