package depends

import (
	"cmp"

	"github.com/clusterd/clusterd/registry"
)

// condition is what a service waits for in a dependency.
type condition int

const (
	started condition = iota // for a job: ended
	checked                  // healthy or unhealthy, as with required: false
	healthy
)

// judge says whether one copy of a dependency is worth waiting for, and why it is unhealthy.
func (c condition) judge(a *registry.Assignment, o *registry.Observed, job bool) (waits bool, failure string) {
	switch {
	case o.Generation < a.Generation:
		return true, ""
	case o.Active == "failed", o.Active == "inactive" && o.Reason == "": // it has ended for good
		return false, ""
	case job:
		return o.Active != "active", ""
	case c != healthy && (o.Restarts > 0 || o.Sub == "auto-restart"):
		return false, ""
	case c == started:
		return o.Active != "active", ""
	case o.Health == "unhealthy":
		return c == healthy, cmp.Or(o.HealthReason, "its check fails")
	}
	return o.Health != "healthy", ""
}
