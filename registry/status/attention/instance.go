package attention

import (
	"fmt"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
)

// trouble is what is wrong with a unit on one machine.
type trouble struct {
	code     Code   // empty: nothing
	why      string // may be empty
	next     string // empty: the unit's journal
	cause    string // see [Problem.Cause]
	progress registry.Reason
}

// deadMin is how long a launched unit must be inactive to count as dead. The cluster needs a moment to
// learn that it has finished, or to start it again after a unit that it is bound to.
const deadMin = 5 * time.Second

// troubleOf returns the worst trouble of the unit with this short name on one machine.
func troubleOf(name string, s api.UnitState, now time.Time) trouble {
	runsUnhealthy := s.Active == "active" && s.Health == "unhealthy"
	switch isProgress := s.Cause().IsProgress(); {
	case s.Active == "failed":
		return trouble{code: CodeUnitFailed, why: endedWith(s)}
	case s.OutputBlocked:
		return trouble{code: CodeOutputBlocked, why: "the journal or its log file takes no more lines",
			next: "on " + s.Called() + ": systemctl status systemd-journald nsrun-output; check its disks"}
	case s.Cause().Kind == registry.KindRun && !runsUnhealthy: // it works, with its previous version
		return trouble{}
	case isProgress && !runsUnhealthy:
		return trouble{code: CodeUnitStarting, progress: s.Cause()}
	case s.Reason != "" && !isProgress:
		return trouble{code: CodeUnitFailed, why: s.Reason}
	case !s.DeadSince.IsZero() && now.Sub(s.DeadSince) >= deadMin:
		return ofDead(name, s)
	case s.Frozen:
		return trouble{code: CodeUnitUnhealthy, why: "it is frozen, and gets no calls", next: "clusterctl thaw " + name}
	case s.Health == "unhealthy":
		return trouble{code: CodeUnitUnhealthy, why: s.HealthReason}
	case isInCrashLoop(s, now):
		return trouble{code: CodeCrashLoop, why: endedWith(s)}
	case s.WatchReason != "":
		return trouble{code: CodeUnitUnhealthy, why: s.WatchReason}
	case s.ListenerOverdue:
		return trouble{code: CodeUnitUnhealthy, why: deploy.ListenerOverdue}
	case keepsRunningOutOfMemory(s, now):
		return trouble{code: CodeOutOfMemory, why: fmt.Sprintf("the kernel has killed %d of its processes", s.OOMKills),
			next: "raise its memory limit, or find the leak; see clusterctl status " + name}
	case startsSlowly(s, now):
		return trouble{code: CodeUnitStarting, progress: registry.Reason{Text: whyNotReady(s)}}
	case mayCrashAgain(s, now):
		return trouble{code: CodeRestarted, why: endedWith(s)}
	}
	return trouble{}
}

func ofDead(name string, s api.UnitState) trouble {
	if s.StoppedWith == "" {
		return trouble{code: CodeUnitDead, why: "it has ended, and nothing starts it again",
			next: "see clusterctl journal " + name + "; stop it if its end is intended, or else: clusterctl restart " + name}
	}
	other := shortName(s.StoppedWith)
	return trouble{code: CodeUnitDead, why: "it has stopped with " + other, cause: unitSubject(s.StoppedWith),
		next: "clusterctl status " + other}
}

// endedWith says how a unit's program ended last, if that is known.
func endedWith(s api.UnitState) string {
	switch {
	case s.OutOfMemory:
		return "out of memory"
	case s.Result == "success":
		return ""
	}
	return registry.Ending(s.Result, s.ExitStatus)
}

// whyNotReady says what a new run still lacks; empty: nothing, as far as is known.
func whyNotReady(s api.UnitState) string {
	switch {
	case s.Health == "starting" && s.HealthReason != "":
		return "its health check has not passed yet: " + s.HealthReason
	case s.Health == "starting":
		return "its health check has not passed yet"
	case s.NotListening && !s.ListenerOverdue:
		return deploy.NotListening
	case isActivating(s):
		return "systemd is still in its phase " + s.Sub
	}
	return ""
}

// isActivating is true for a service, not a job, whose start has not ended, as in a long ExecStartPre=.
func isActivating(s api.UnitState) bool { return s.Active == "activating" && !s.WaitingSince.IsZero() }
