package registry

import (
	"strings"
	"time"
)

// InstanceState is how an instance of a unit is, by its machine's report. Rollouts, releases, reboots, quorums
// and clients all start from it. Whether the report is of the wanted version is the caller's question.
type InstanceState uint8

// The states. Those from InstanceBroken on serve.
const (
	InstanceStarting   InstanceState = iota // or stopping; or it has yet to pass its health check, or to listen
	InstanceFinished                        // it does not run, and has not failed
	InstanceBlocked                         // it does not run, and Reason says why
	InstanceFailed                          // it has failed, and is not restarted
	InstanceRestarting                      // it has exited, and is restarted after a pause
	InstanceUnhealthy                       // by its own health check
	InstanceFrozen
	InstanceDeaf    // it has not opened the port of its route in time
	InstanceBroken  // the extra checks of its watch have failed for too long
	InstanceDoubted // the latest of them has failed
	InstanceUntried // its routes have yet to pass their first probes
	InstanceHealthy
)

func (s InstanceState) String() string {
	return [...]string{
		"starting", "finished", "blocked", "failed", "restarting", "unhealthy", "frozen", "deaf",
		"broken", "doubted", "untried", "healthy",
	}[s]
}

// Serves says that the instance can take calls. Only a healthy one is evidence for its version.
func (s InstanceState) Serves() bool { return s >= InstanceBroken }

// State returns how the instance is. o may be nil.
func (o *Observed) State() InstanceState {
	isUp := o.GetActive() == "active" || o.GetActive() == "reloading" || o.GetActive() == "refreshing"
	isInactive := o.GetActive() == "inactive"
	switch {
	case strings.HasPrefix(o.GetSub(), "auto-restart"):
		return InstanceRestarting
	case o.GetActive() == "failed":
		return InstanceFailed
	case isInactive && o.Reason != "":
		return InstanceBlocked
	case isInactive && o.Result != "" && o.Result != "success":
		return InstanceFailed
	case isInactive:
		return InstanceFinished
	case o.GetFrozen():
		return InstanceFrozen
	case o.GetHealth() == "unhealthy":
		return InstanceUnhealthy
	case o.GetHealth() != "" && o.Health != "healthy": // the check sets its own time limit, also for the port
		return InstanceStarting
	case o.GetBackend().GetProblem() != "":
		return InstanceDeaf
	case !isUp, o.Backend != nil && o.Backend.Port == 0:
		return InstanceStarting
	case o.Watch == WatchState_WATCH_FAILED:
		return InstanceBroken
	case o.Watch == WatchState_WATCH_DOUBTED:
		return InstanceDoubted
	case o.Untried:
		return InstanceUntried
	}
	return InstanceHealthy
}

// Serves is [InstanceState.Serves].
func (o *Observed) Serves() bool { return o.State().Serves() }

// OOMPauseMax is the pause after which a kill for memory no longer repeats the one before it.
const OOMPauseMax = time.Hour
