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

// exitsMany is after how many restarts a dependency that exits again counts as unhealthy.
const exitsMany = 2

// judge says whether one copy of a dependency is worth waiting for, and why it is unhealthy.
func (c condition) judge(a *registry.Assignment, o *registry.Observed, job bool) (waits bool, failure string) {
	isDown := o.Active == "failed" || o.Active == "inactive" || o.State() == registry.InstanceRestarting
	switch {
	case o.Generation < a.Generation:
		return true, ""
	case c == healthy && !job && isDown: // systemd passes through "failed" and "inactive" before each restart
		if o.Restarts >= exitsMany {
			return true, "it keeps exiting"
		}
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
