package await

import (
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

const (
	diesAtOnce = registry.DiesAtOnce
	// headStartMax is how much of diesAtOnce may have passed before the start is seen here. The
	// machine's clock may be behind, and it pauses 100 ms before it reports the program's end.
	headStartMax = 25 * time.Millisecond
	// confirmEvery is the least time between two looks for units that have survived. Each look goes
	// through all units of the command.
	confirmEvery = 20 * time.Millisecond
)

// survivedAt is when the start of an active unit counts as a success, unless it ends before.
// Health counts only if the unit was seen active before: a run's first report may have that of the last.
func survivedAt(u api.Unit, now time.Time, seenBefore bool) time.Time {
	var left time.Duration
	for _, s := range u.States {
		if s.Assigned == api.TargetLaunched && !s.Ready && !(seenBefore && s.Health == "healthy") {
			left = max(left, diesAtOnce-min(max(now.Sub(s.Since), 0), headStartMax))
		}
	}
	return now.Add(left)
}

// steadyAfter is how long a service must run after a crash, unless a health check has passed since.
const steadyAfter = 10 * time.Second

// HasJustCrashed says that a copy may only be between two crashes.
func HasJustCrashed(s api.UnitState, now time.Time) bool {
	return s.Restarts > 0 && now.Sub(s.Since) < steadyAfter && s.Health != "healthy"
}
