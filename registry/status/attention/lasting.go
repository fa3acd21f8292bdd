package attention

import (
	"fmt"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// kindStarting is the Kind of a unit whose start is under way, or stuck.
const kindStarting = "starting"

// progressMax is how long a start may take, with its pulls, before it is worth a message.
const progressMax = 5 * time.Minute

// quickStartMax is how long a unit may wait for its first passed health check without being listed.
const quickStartMax = 15 * time.Second

// quickListenMax is shorter than quickStartMax, since the unit's clients are known to be refused.
const quickListenMax = 5 * time.Second

// startsSlowly says that a run which is not ready yet is worth a line in status.
func startsSlowly(s api.UnitState, now time.Time) bool {
	if s.NotListening {
		return s.Restarts > 0 || now.Sub(s.Since) > quickListenMax
	}
	return (s.Health == "starting" || isActivating(s)) && now.Sub(s.Since) > quickStartMax
}

// IsStuck reports whether it says that a unit's start takes too long.
func (p Problem) IsStuck() bool { return p.Code == CodeUnitStuck }

// unlessStuck returns a start in progress as it is, or as a warning if it has taken too long on a machine.
func unlessStuck(p Problem, u api.Unit, now time.Time) Problem {
	for _, s := range u.States {
		since := s.WaitingSince
		why := s.Reason
		if why == "" && whyNotReady(s) != "" {
			since = s.Since
			why = whyNotReady(s)
		}
		endsByItself := s.Cause().Kind == registry.KindDependency
		if since.IsZero() || now.Sub(since) < progressMax || endsByItself {
			continue
		}
		return Problem{
			Code:  CodeUnitStuck,
			About: p.About, Unit: p.Unit, Subject: p.Subject, Kind: kindStarting, Next: "clusterctl status " + p.About,
			What: fmt.Sprintf("has not started on %s in %.0f minutes: %s", s.Called(), progressMax.Minutes(), why),
		}
	}
	return p
}

// A fault that comes again and again is over after a pause that is recoveryFactor times as long as the
// earlier ones, within the limits of its kind.
const (
	recoveryFactor = 3

	loopRecoveryMin = 20 * time.Second
	loopRecoveryMax = 10 * time.Minute

	memoryRecoveryMin = 2 * time.Minute
)

// isInCrashLoop is true from a unit's second restart on, and while systemd waits to restart it. A crash
// after a long run counts as a first one.
func isInCrashLoop(s api.UnitState, now time.Time) bool {
	if s.Repeats {
		return false
	}
	if s.Sub == "auto-restart" || s.Sub == "auto-restart-queued" {
		return true
	}
	recovery := loopRecoveryMax
	if s.PreviousRun > 0 {
		recovery = min(max(recoveryFactor*s.PreviousRun, loopRecoveryMin), loopRecoveryMax)
	}
	return s.Restarts > 1 && s.PreviousRun < loopRecoveryMax && isUp(s) && now.Sub(s.Since) < recovery
}

// mayCrashAgain is true after a first restart, until the second one would have shown a quick loop.
func mayCrashAgain(s api.UnitState, now time.Time) bool {
	return s.Restarts > 0 && !s.Repeats && isUp(s) && now.Sub(s.Since) < loopRecoveryMin
}

// isUp is false for a unit that was stopped or has finished, whatever happened to it before.
func isUp(s api.UnitState) bool { return s.Active != "inactive" }

// keepsRunningOutOfMemory is true from the second kill on, also if the unit outlives the kills.
func keepsRunningOutOfMemory(s api.UnitState, now time.Time) bool {
	recovery := min(max(recoveryFactor*s.OOMPause, memoryRecoveryMin), registry.OOMPauseMax)
	return s.OOMPause > 0 && isUp(s) && now.Sub(s.LastOOM) < recovery
}
