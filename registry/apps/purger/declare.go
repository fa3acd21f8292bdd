package purger

import (
	"context"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/releaser"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/status"
)

// The bounds of a declaration, and of a set's record of them.
const (
	declaredNamesMax = 10_000
	declaredBytesMax = 512 << 10
)

// Declare records which volumes and secrets are an application's. It changes no unit.
func (h Purger) Declare(
	ctx context.Context, caller control.Caller, set string, in appcalls.Declaration,
) (hasChanged bool, err error) {
	tooMany := api.BadRequest("application %s: it declares too many volumes and secrets; divide it into several applications", set)
	if len(slices.Concat(in.Volumes, in.Secrets, in.ExternalVolumes, in.ExternalSecrets)) > declaredNamesMax {
		return false, tooMany
	}
	asked := &registry.DeclaredData{
		Volumes: in.Volumes, Secrets: in.Secrets,
		ExternalVolumes: in.ExternalVolumes, ExternalSecrets: in.ExternalSecrets,
	}
	return h.update(ctx, func(p *status.Snapshot) (transaction, error) {
		if err := releaser.CheckNoPurge(p.View, set); err != nil {
			return transaction{}, err
		}
		preconditions, ops := ownership.Declare(p.View, set, asked, caller.IsDeployer())
		if slices.ContainsFunc(ops, func(op registry.Op) bool { return len(op.Value) > declaredBytesMax }) {
			return transaction{}, tooMany
		}
		return transaction{append(preconditions, p.View.Unchanged(registry.PurgeKey(set))), ops}, nil
	})
}
