package await

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// Watch is how a client judges a service that neither a release nor a rollout watches.
type Watch struct {
	Length   time.Duration                 // for which it has to stay active
	Restarts map[registry.MachineID]uint32 // that it had before

	end time.Time // zero: it has not been seen active yet
}

// Watches are those of one command.
type Watches map[unit.Name]*Watch

// Wait is the function [Wait], for which a watched service has to keep working.
func (ws Watches) Wait(
	ctx context.Context, p *cli.Program, client *api.Client, verb string, goals []deploy.Goal, timeout time.Duration,
) error {
	w := newWaiter(p, verb, goals, timeout)
	w.watches = ws
	if err := w.watch(ctx, client); err != nil {
		return err
	}
	if err := w.result(ctx, client); err != nil {
		return err
	}
	return w.unknownErrors()
}

// judge returns the outcome of a goal, given that without a watch.
func (ws Watches) judge(g deploy.Goal, u api.Unit, is deploy.Outcome, now time.Time) deploy.Outcome {
	if u.Rollout != nil && u.Rollout.Failed == "" { // the engine judges it
		delete(ws, u.Name)
	}
	w := ws[u.Name]
	if w == nil || is.Err != nil || g.Back != nil {
		return is
	}
	if is.Done && w.end.IsZero() {
		w.end = now.Add(w.Length)
	}
	for i := range u.States {
		s := &u.States[i]
		if s.Assigned != api.TargetLaunched || s.Done < g.Generation || deploy.IsOnDead(*s) {
			continue
		}
		if why := w.failure(s); why != "" {
			const format = "%s %s: on %s: %s; see clusterctl journal %[2]s"
			err := cli.Failure(api.ExitFailed, format, g.Command(), u.Name, s.Called(), why)
			return deploy.Outcome{Done: true, Machine: s.Machine, Hostname: s.Hostname, Cause: why, Err: err}
		}
		if s.NotListening { // its watch begins when it listens
			w.end = time.Time{}
		}
		if is.Done && w.awaitsCheck(s) {
			is = deploy.Outcome{Waiting: deploy.Describe(s) + ", watched until it has settled"}
		}
	}
	return is
}

func (w *Watch) failure(s *api.UnitState) string {
	switch {
	case s.Restarts > w.Restarts[s.Machine], strings.HasPrefix(s.Sub, "auto-restart"):
		return "it has exited, and is restarted"
	case s.ListenerOverdue:
		return deploy.ListenerOverdue
	case s.Watch == api.WatchFailed:
		return cmp.Or(s.WatchReason, s.Ingress)
	case s.Health == "unhealthy" && s.Active == "active":
		return "it is unhealthy: " + s.HealthReason
	}
	return ""
}

func (w *Watch) awaitsCheck(s *api.UnitState) bool {
	isUnchecked := s.Watch == api.WatchOpen || s.Watch == api.WatchDoubted || s.NotListening
	return isUnchecked || s.Health == "starting"
}

// until returns when an active unit has run for long enough, given that time without a watch.
func (ws Watches) until(name unit.Name, sure time.Time) time.Time {
	if w := ws[name]; w != nil && w.end.After(sure) {
		return w.end
	}
	return sure
}
