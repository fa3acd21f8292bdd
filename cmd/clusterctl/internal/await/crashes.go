package await

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// watchedFor is how long new services are watched. Older release: as the leader, it calls them good as
// soon as they have started, which is before most programs have read their configuration.
const watchedFor = 3 * time.Second

// warnOfCrashes names the compose services that have exited although their release is good, and
// says whether there are any. As under docker, that is no error: a service may exit until its
// database listens.
func (w *waiter) warnOfCrashes(ctx context.Context, client *api.Client) bool {
	r := w.release
	if r.Release.ComposeFile == "" || len(r.Changes) == 0 {
		return false
	}
	warnings := w.watchStarts(ctx, func() map[unit.Name]api.Unit {
		units, _ := cli.Lookup(ctx, client, r.Changes) // status reports them, too
		return units
	})
	w.p.WarnEach(warnings)
	return len(warnings) > 0
}

// watchStarts looks at the units, and once more if some have only just started.
func (w *waiter) watchStarts(ctx context.Context, look func() map[unit.Name]api.Unit) (warnings []string) {
	r := w.release
	warnings, left := crashesOf(r, look())
	if left == 0 || !r.WatchStarts {
		return warnings
	}
	select {
	case <-time.After(left):
	case <-w.over:
	case <-ctx.Done():
		return warnings
	}
	warnings, _ = crashesOf(r, look())
	return warnings
}

// crashesOf returns a warning for each crash, and how much longer the other units are worth watching.
func crashesOf(r *Release, units map[unit.Name]api.Unit) (warnings []string, left time.Duration) {
	young := cmp.Or(r.Release.Ended, r.Release.Submitted).Add(-watchedFor) // by the cluster's clocks
	for _, name := range r.Changes {
		u := units[name]
		service := cli.ServiceOf(u)
		if service == "" || u.Target != api.TargetLaunched {
			continue
		}
		for _, s := range u.States {
			unproven := s.Active != "inactive" && s.Health != "healthy" && s.Since.After(young)
			warn := func(what string) {
				warnings = append(warnings, fmt.Sprintf("the service %s %s; see clusterctl compose -p %s logs %[1]s", service, what, r.Set))
			}
			switch {
			case s.Assigned != api.TargetLaunched:
			case s.Active == "failed":
				warn("has failed since its start, and is not restarted")
			case strings.HasPrefix(s.Sub, "auto-restart"), unproven && s.Restarts > 0:
				warn("has exited since its start, and is restarted; unless it waits for another service, it will keep crashing")
			case unproven:
				left = max(left, min(s.Since.Sub(young), watchedFor))
			}
		}
	}
	return warnings, left
}
