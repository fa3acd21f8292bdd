package machinecmd

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// onlyOn returns the pushed images that no machine has but those that leave. coming says that
// another one is getting one of them.
func onlyOn(ctx context.Context, client *api.Client, leaves func(registry.MachineID) bool) (names []string, coming bool) {
	list, _ := api.ImagesCall.Do(ctx, client, api.None{}) // the caller reports a cluster that doesn't answer
	for _, i := range list.Images {
		here := slices.ContainsFunc(i.Machines, func(m api.ImagePlace) bool { return m.Has && leaves(m.Machine) })
		others := slices.DeleteFunc(i.Machines, func(m api.ImagePlace) bool { return leaves(m.Machine) || m.Problem != "" })
		if i.Copies > 0 && here && !slices.ContainsFunc(others, func(m api.ImagePlace) bool { return m.Has }) {
			names, coming = append(names, "image "+i.Name), coming || len(others) > 0
		}
	}
	return names, coming
}

// awaitImages returns once the pushed images of the drained machines are elsewhere, too, or can't get there.
func (d *drain) awaitImages(ctx context.Context, client *api.Client) error {
	for lastComing := time.Now(); ; {
		names, coming := onlyOn(ctx, client, func(m registry.MachineID) bool { _, is := d.from[m]; return is })
		switch {
		case len(names) == 0:
			return ctx.Err()
		case coming:
			lastComing = time.Now()
		case time.Since(lastComing) > stuckAfter:
			d.p.Warn("no other machine has or can take " + strings.Join(names, ", ") + "; see clusterctl image list")
			return nil
		}
		if !backoff.Sleep(ctx, stuckAfter/10) {
			return ctx.Err()
		}
	}
}

func lostDataAndImages(ctx context.Context, client *api.Client, prospect api.Prospect, m api.Machine) string {
	lost, _ := onlyOn(ctx, client, func(id registry.MachineID) bool { return id == m.ID })
	if data := lostData(ctx, client, prospect, m); data != "" {
		lost = slices.Insert(lost, 0, data)
	}
	return strings.Join(lost, ", ")
}
