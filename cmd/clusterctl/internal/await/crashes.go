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

// provenAfter is how long a restarted service has to run before its crash counts as past.
const provenAfter = 3 * time.Second

// warnOfCrashes names the compose services that have exited although their release is good, and
// says whether there are any. As under docker, that is no error: a service may exit until its
// database listens.
func (w *waiter) warnOfCrashes(ctx context.Context, client *api.Client) bool {
	r := w.release
	if r.Release.ComposeFile == "" || len(r.Changes) == 0 {
		return false
	}
	units, _ := cli.Lookup(ctx, client, r.Changes) // status reports them, too
	warnings := crashesOf(r, units)
	w.p.WarnEach(warnings)
	return len(warnings) > 0
}

// crashesOf returns a warning for each crash.
func crashesOf(r *Release, units map[unit.Name]api.Unit) (warnings []string) {
	young := cmp.Or(r.Release.Ended, r.Release.Submitted).Add(-provenAfter) // by the cluster's clocks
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
			}
		}
	}
	return warnings
}
