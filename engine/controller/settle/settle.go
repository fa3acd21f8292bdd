// Package settle times how long a run of an instance has been healthy, for rollouts, stand-ins and quorums.
//
// The times are in no record, so a new leader begins them again.
package settle

import (
	"time"

	"github.com/clusterd/clusterd/registry"
)

// Run tells one start of an instance from the next. No report may show the time between the two.
type Run struct {
	Machine     registry.MachineID
	Generation  uint64
	incarnation string
	start       int64
	restarts    uint32
}

// RunOf returns the run that a machine reports. o may be nil.
func RunOf(id registry.MachineID, o *registry.Observed) Run {
	return Run{id, o.GetGeneration(), o.GetIncarnation(), o.GetMainStartUnixUs(), o.GetRestarts()}
}

// Timer is since when a run is seen. Its owner drops it while the instance is not healthy.
type Timer struct {
	Run   Run
	Since time.Time // zero: no run is timed
}

// Note returns the timer after a look at a run. It begins again with each new run.
func (t Timer) Note(run Run, now time.Time) Timer {
	if t.Since.IsZero() || t.Run != run {
		return Timer{run, now}
	}
	return t
}

// HasSettled says that a run which has been healthy since a time has lasted long enough. If its machine checks
// it closely, a check must also have passed at the end.
func HasSettled(since time.Time, length time.Duration, watch registry.WatchState, now time.Time) bool {
	return !since.IsZero() && now.Sub(since) >= length && !watch.Withholds()
}
