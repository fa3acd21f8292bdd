package volumes

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/registry/volume/volumemove"
)

// checkRemovalByDeployer judges a volume of the caller's sets by what the caller can't see, and names
// none of that. Its units could empty the volume anyway, but they can't touch snapshots.
func (h handlers) checkRemovalByDeployer(r *handler.Request, own api.Volume) error {
	p, err := h.whole.Fresh(r.Context())
	if err != nil {
		return err
	}
	v, err := volumestatus.VolumesOf(p).FindVolume(own.Name, string(own.Machine), "")
	switch {
	case err != nil, v.Replication != nil:
		return api.Refused("volume %s: refused: a deployer may not remove copies and snapshots; ask an operator to run clusterctl volume rm %[1]s", own.Name)
	case ownership.DeclaredBy(p.View, status.VolumeOwner(p.View, v.Name)).IsExternalVolume(v.Name):
		return api.Refused("volume %s: refused: it is external to your application; ask an operator to run clusterctl volume rm %[1]s", v.Name)
	case operation.CheckVolumeFree(p, v.Name, "") != nil, volumemove.CheckIdle(p, v) != nil:
		return api.Conflict("volume %s: a unit or an operation is using it; stop your units that have it, or ask an operator", v.Name)
	}
	return nil
}
