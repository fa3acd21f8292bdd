package unitcmd

import (
	"context"
	"fmt"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/imagevolumes"
)

// checkArchitectures warns of images for other processors. One that no machine of its unit can run is a hazard.
func (a *application) checkArchitectures(ctx context.Context) error {
	pulled := map[string]string{}
	for _, t := range a.pulled {
		pulled[t.Name] = t.Digest
	}
	var hazard cli.Hazard
	for _, m := range imagevolumes.Misfits(ctx, a.imageCluster, a.plan, pulled) {
		a.p.WarnEach([]string{m.What + "; " + m.Fix})
		if m.IsTotal {
			hazard = cli.Hazard{What: m.What, Fix: m.Fix, Question: "An image is for another architecture. Go on?"}
		}
	}
	if hazard.What == "" {
		return nil
	}
	if err := a.p.CheckHazard(ctx, a.client, hazard); err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	return nil
}
