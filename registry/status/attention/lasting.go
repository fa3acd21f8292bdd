package attention

import (
	"fmt"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/deploy"
)

// kindStarting is the Kind of a unit whose start is under way, or stuck.
const kindStarting = "starting"

// whyNotReady says what a new run still lacks; empty: nothing, as far as is known.
func whyNotReady(s api.UnitState) string {
	switch {
	case s.Health == "starting" && s.HealthReason != "":
		return "its health check has not passed yet: " + s.HealthReason
	case s.Health == "starting":
		return "its health check has not passed yet"
	case s.NotListening && !s.ListenerOverdue:
		return deploy.NotListening
	}
	return ""
}

// quickListenMax is shorter than quickStartMax, since the unit's clients are known to be refused.
const quickListenMax = 5 * time.Second

// startsSlowly says that a run which is not ready yet is worth a line in status.
func startsSlowly(s api.UnitState, now time.Time) bool {
	if s.NotListening {
		return s.Restarts > 0 || now.Sub(s.Since) > quickListenMax
	}
	return s.Health == "starting" && now.Sub(s.Since) > quickStartMax
}

// IsStuck reports whether it says that a unit's start takes too long.
func (p Problem) IsStuck() bool { return p.Kind == kindStarting && !p.Undecided }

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
			About: p.About, Unit: p.Unit, Subject: p.Subject, Kind: kindStarting, Next: "clusterctl status " + p.About,
			What: fmt.Sprintf("has not started on %s in %.0f minutes: %s", hostOf(s), progressMax.Minutes(), why),
		}
	}
	return p
}

// A crash loop is over once a run has lasted recoveryFactor times as long as the previous one, and
// at least recoveryMin.
const (
	recoveryFactor = 3
	recoveryMin    = 20 * time.Second
)

// recoveryTime is how long a unit that was restarted often must run to count as repaired.
func recoveryTime(s api.UnitState) time.Duration {
	if s.PreviousRun == 0 {
		return restartsWithin
	}
	return min(max(recoveryFactor*s.PreviousRun, recoveryMin), restartsWithin)
}
