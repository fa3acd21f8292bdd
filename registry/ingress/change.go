package ingress

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// SavedChange is an ingress machine's copy of a [registry.IngressChange].
type SavedChange struct {
	Record []byte `json:"record"`
}

// RestoreCall does nothing if the registry has that change, or a later one.
var RestoreCall = rpc.Call[SavedChange, api.None]{Method: "POST", Path: "/ingress/restore", Allow: api.ForMachines, Scope: api.ControlOnly,
	Summary: "Give a restored cluster store the settings of the ingress that its backup lacks"}

// LastChange returns when the ingress was last enabled or disabled; nil: that is not known.
func LastChange(view registry.View) *registry.IngressChange {
	settings, _ := view.Get(registry.IngressKey)
	change, _ := view.Get(registry.IngressChangeKey)
	cluster, _ := view.Get(registry.ClusterKey)
	if settings.Modified > max(change.Modified, cluster.Modified) { // the settings are stored without their change
		return &registry.IngressChange{Epoch: registry.Lookup[registry.Cluster](view, registry.ClusterKey).GetEpoch(), Revision: int64(settings.Modified)}
	}
	return registry.Lookup[registry.IngressChange](view, registry.IngressChangeKey)
}
