package imagevolumes

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/imagemount"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// askRunning reads the image that a service runs. Its tag may stand for a newer one by now.
func (c Cluster) askRunning(ctx context.Context, now deployed) answer {
	u := now.Usage
	if now.outdated {
		present, err := api.ReleaseUnitsCall.At(c.Set).At("0").Do(ctx, c.Client, api.None{})
		if err != nil {
			return answer{err: err}
		}
		i := slices.IndexFunc(present.Units, func(r api.ReleaseUnit) bool {
			return isOrInstantiates(r.Name, now.name) && r.Images[u.Image] != ""
		})
		if i < 0 {
			return answer{err: api.NotFound("the digest of the running %s is not known", u.Image)}
		}
		u.Image += "@" + present.Units[i].Images[u.Image]
		u.NeverPull = true
	}
	return *c.ask(ctx, []imagemount.Usage{u})[u.Image]
}

// StopLosses returns a refusal for each service that would lose the data of a VOLUME if these units
// stopped, and a warning for each whose image can't be read.
func StopLosses(ctx context.Context, client *api.Client, set string, units []api.Unit) (refusals, warnings []string, err error) {
	c := Cluster{Client: client, Set: set, IsBuilt: func(string) bool { return false }}
	seen := map[unit.Hash]bool{}
	list, err := client.Volumes(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, u := range units {
		runs := deploy.Runs(u) && !u.Finished
		if !runs || seen[u.Hash] || isKept(u, list.Volumes) {
			continue
		}
		seen[u.Hash] = true
		text, err := client.File(ctx, u.Hash)
		if err != nil {
			return nil, nil, err
		}
		service := cli.ServiceOf(u)
		now := deployed{Usage: imagemount.UsageOf(u.Name, text), name: u.Name, outdated: len(u.OldImages) > 0}
		now.NeverPull = true // its machine has the image
		a := c.askRunning(ctx, now)
		if a.err != nil && now.outdated { // the tag's new image is the best evidence left
			now.outdated = false
			a = c.askRunning(ctx, now)
		}
		switch paths := now.Uncovered(a.Paths); {
		case a.err != nil:
			warnings = append(warnings, fmt.Sprintf("service %s: it is not known whether %s has a VOLUME that this empties: %v", service, now.Image, a.err))
		case len(paths) > 0:
			refusals = append(refusals, fmt.Sprintf("%s runs without a volume for its VOLUME %s, and this would empty it\n"+
				"  to keep that data, follow the warning of clusterctl compose -p %s up --dry-run %[1]s\n"+
				"  to discard it, run clusterctl compose -p %[3]s stop %[1]s --discard", service, strings.Join(paths, ", "), set))
		}
	}
	return slices.Compact(refusals), slices.Compact(warnings), nil
}

// isKept says that each machine of a unit has implicit volumes for it, which outlast a stop.
func isKept(u api.Unit, volumes []api.Volume) bool {
	var keepers []registry.MachineID
	for _, v := range volumes {
		if implicit.IsOf(v.Name, string(u.Name)) && !v.SetAside {
			keepers = append(keepers, v.Machine)
		}
	}
	for _, on := range u.States {
		if !slices.Contains(keepers, on.Machine) {
			return false
		}
	}
	return len(keepers) > 0
}
