package workflow

import (
	"context"
	"errors"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/imagevolumes"
	"github.com/clusterd/clusterd/registry/api"
)

// checkArchitectures warns of images for other processors, and refuses those that no machine of their
// unit can run.
func (a *attempt) checkArchitectures(ctx context.Context) error {
	pulled := map[string]string{}
	for _, t := range a.pulls.pulled {
		pulled[t.Name] = t.Digest
	}
	var refusals []error
	for _, m := range imagevolumes.Misfits(ctx, a.volumes.cluster, a.plan, pulled) {
		if m.IsTotal {
			refusals = append(refusals, api.Refused("apply: %s; %s", m.What, m.Fix))
		} else {
			a.p.WarnEach([]string{m.What + "; " + m.Fix})
		}
	}
	return errors.Join(refusals...)
}
