package purges

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/releases"
	"github.com/clusterd/clusterd/registry/status"
)

// The bounds of a declaration, and of a set's record of them.
const (
	declaredNamesMax = 10_000
	declaredBytesMax = 512 << 10
)

// declare records a set's data. It changes no unit.
func (h Purger) declare(r *handler.Request, set string, in appcalls.Declaration) error {
	tooMany := api.BadRequest("application %s: it declares too many volumes and secrets; divide it into several applications", set)
	if len(slices.Concat(in.Volumes, in.Secrets, in.ExternalVolumes, in.ExternalSecrets)) > declaredNamesMax {
		return tooMany
	}
	asked := &registry.DeclaredData{
		Volumes: in.Volumes, Secrets: in.Secrets,
		ExternalVolumes: in.ExternalVolumes, ExternalSecrets: in.ExternalSecrets,
	}
	hasChanged, err := h.update(r, func(p *status.Snapshot) (transaction, error) {
		if err := releases.CheckNoPurge(p.View, set); err != nil {
			return transaction{}, err
		}
		preconditions, ops := ownership.Declare(p.View, set, asked, r.Caller.IsDeployer())
		if slices.ContainsFunc(ops, func(op registry.Op) bool { return len(op.Value) > declaredBytesMax }) {
			return transaction{}, tooMany
		}
		return transaction{append(preconditions, p.View.Unchanged(registry.PurgeKey(set))), ops}, nil
	})
	r.Audit.Skip = !hasChanged
	r.Audit.Add("set", set)
	return err
}
