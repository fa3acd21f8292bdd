package rolling

import (
	"cmp"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// Judge returns the state of an instance from its machine's report, and why it is Failing or Failed.
// Only a watched instance, which the new version has changed, can fail. ends says that its file
// lets it end by itself.
func Judge(a *registry.Assignment, o *registry.Observed, watched, ends bool) (State, string) {
	switch {
	case watched && o.File == a.File && o.Active == "activating" && o.Health == "unhealthy":
		// Its start waits for a healthy container. The report may still be about the previous one.
		return Failing, unhealthy(o)
	case o.Generation < a.Generation:
	case watched && o.Unclaimed && !o.Serves(): // the report is older than the assignment
	case watched:
		return judgeWatched(a, o, ends)
	case o.State() >= registry.InstanceUntried: // its version is not in question
		return Healthy, ""
	case o.Active == "inactive" && ends:
		return Finished, ""
	}
	return Changing, ""
}

// judgeWatched returns the state of an instance that has carried out what it was told.
func judgeWatched(a *registry.Assignment, o *registry.Observed, ends bool) (State, string) {
	refused, _, _ := registry.CutRefusal(o.Reason)
	running := o.Active != "inactive" && o.Active != "failed" && o.Active != ""
	switch {
	case o.File != a.File && o.Reason == "":
		return Changing, ""
	case o.Reason != "" && (o.File != a.File || refused != "" || running): // it may be tried again, or go elsewhere
		return Failing, o.Reason
	case o.Reason != "":
		return Failed, o.Reason
	}
	switch state := o.State(); {
	case state == registry.InstanceUnhealthy:
		return Failed, unhealthy(o)
	case state == registry.InstanceBroken:
		return Failed, o.WatchReason
	case state == registry.InstanceRestarting, o.Restarts > 0:
		return Failed, ended(o)
	case keepsRunningOutOfMemory(o):
		return Failed, "it keeps running out of memory, and the kernel kills its processes"
	case state == registry.InstanceFrozen:
		return Failing, "it is frozen"
	case state == registry.InstanceDeaf:
		return Failing, o.Backend.Problem
	case state.Serves() && !o.Untried:
		return Healthy, ""
	case running:
		return Changing, ""
	case o.Active != "failed" && ends:
		return Finished, ""
	}
	return Failing, ended(o)
}

// keepsRunningOutOfMemory says that the last two kills have both come after the unit's start or reload. The
// machine counts them since the unit's file was written, and a new secret must not be blamed for earlier ones.
func keepsRunningOutOfMemory(o *registry.Observed) bool {
	previousKill := time.UnixMicro(o.LastOomUnixUs).Add(-time.Duration(o.OomPauseMs) * time.Millisecond)
	return o.OomPauseMs > 0 && o.SinceUnixUs > 0 && previousKill.After(time.UnixMicro(o.SinceUnixUs))
}

func unhealthy(o *registry.Observed) string {
	return "it is unhealthy: " + cmp.Or(o.HealthReason, "its check fails")
}

// ended says that a unit's program ended, and how, if that is known.
func ended(o *registry.Observed) string {
	if o.Result == "" || o.Result == "success" {
		return "it exited unexpectedly"
	}
	return "it ended by itself (" + o.Result + ")"
}
