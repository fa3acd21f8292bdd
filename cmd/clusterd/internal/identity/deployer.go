package identity

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// DescribeSets says how the sets of a new deployer are restricted, and where they can't be.
func DescribeSets(ctx context.Context, socket string, sets []string) (notes []string) {
	if len(sets) == 0 {
		return nil
	}
	var list appcalls.GrantList
	// RegisterOperator has reported a cluster that doesn't answer.
	_ = askLocal(ctx, socket, func(ctx context.Context, client *api.Client) (err error) {
		list, err = rpc.Do(ctx, client, appcalls.ListGrantsCall, api.None{})
		return err
	})
	for _, g := range list.Grants {
		if !g.Isolated || !slices.Contains(sets, g.Set) {
			continue
		}
		notes = append(notes, fmt.Sprintf("the application %s is isolated, so it runs only images that are public, pushed for it, or granted with --run-image; "+
			"see clusterctl grant list --set %[1]s --output wide", g.Set))
		if !g.NoControlMachines {
			notes = append(notes, fmt.Sprintf("the application %s may run on control machines, which have the cluster's keys; "+
				"with a worker in the cluster, prevent that: clusterctl grant --set %[1]s --no-control-machines", g.Set))
		}
	}
	return notes
}
