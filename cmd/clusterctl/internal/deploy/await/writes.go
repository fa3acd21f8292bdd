package await

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// pauseWaitMax covers a merge of small volumes, and their first copy. Large ones can take hours.
const pauseWaitMax = 2 * time.Minute

// Writes waits until the routes of some units take writes, and says whether they do.
// A pause that goes on is only a warning, since its cause may be a dead machine, and not the change.
func (f *Flags) Writes(ctx context.Context, p *cli.Program, client *api.Client, units []unit.Name) bool {
	if f.NoBlock || len(units) == 0 {
		return true
	}
	return f.awaitWrites(ctx, p, func() ([]ingress.RouteState, error) {
		list, err := rpc.Do(ctx, client, ingress.ListCall, api.None{})
		isOwn := func(name unit.Name) bool { return slices.Contains(units, name) }
		isForeign := func(r ingress.RouteState) bool { return !slices.ContainsFunc(r.Units, isOwn) }
		return slices.DeleteFunc(list.Routes, isForeign), err
	})
}

func (f *Flags) awaitWrites(ctx context.Context, p *cli.Program, look func() ([]ingress.RouteState, error)) bool {
	end := time.Now().Add(cmp.Or(f.Timeout, pauseWaitMax))
	wasPaused := map[string]bool{}
	for {
		routes, err := look()
		if err != nil {
			p.Warn("it is not known whether the routes take writes: " + err.Error())
			return false
		}
		var warnings []string
		mayEnd := false
		for _, r := range routes {
			pause := r.Pause
			if wasPaused[r.Name] { // a merge restarts units, and a route without instances shows no pause
				pause = cmp.Or(pause, r.Problem)
			}
			if pause == "" {
				continue
			}
			if why, _, _ := strings.Cut(pause, "; "); !wasPaused[r.Name] && !r.PauseLasts {
				p.Note("waiting until %s takes writes: %s", r.Name, why)
			}
			wasPaused[r.Name] = true
			mayEnd = mayEnd || !r.PauseLasts
			warnings = append(warnings, r.Name+" takes no writes: "+pause)
		}
		if !mayEnd || !time.Now().Before(end) || !backoff.Sleep(ctx, time.Second) {
			p.WarnEach(warnings)
			return len(warnings) == 0
		}
	}
}
