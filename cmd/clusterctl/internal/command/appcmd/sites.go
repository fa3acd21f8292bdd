package appcmd

import (
	"context"
	"fmt"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
)

// planSitesDown names the sites that go down with the set, for a dry run.
func (c Change) planSitesDown(ctx context.Context) {
	list, err := rpc.Do(ctx, c.Client, ingress.ListCall, api.None{})
	if err != nil {
		c.Warn("it is not known which sites would go down: " + err.Error())
	}
	var effects []api.RouteEffect
	for _, r := range list.Routes {
		if r.Set == c.Set && r.Total > 0 && !r.Unserved {
			effects = append(effects, ingress.GoesDown(r.Name))
		}
	}
	if len(effects) > 0 {
		unitreport.PlanOf(c.Program).AddEffects(api.DryRun{Routes: effects})
		fmt.Fprint(c.Stdout, unitreport.RouteLines(effects))
	}
}
