package replica

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/repository"
)

// FindBackedUp returns the dataset of a volume whose unit has Backup=.
func FindBackedUp(p *status.Snapshot, volume string) (status.Dataset, error) {
	d := status.Datasets(p.View)[volume]
	if d.GetBackup() != nil {
		return d, nil
	}
	if len(volumestatus.VolumesOf(p).List(volume)) == 0 {
		return d, api.NotFound("no machine has a volume %s; see clusterctl volume list, or load a unit that has it and Backup=", volume)
	}
	return d, api.Conflict("no unit on a machine asks for backups of volume %s; give its unit Backup= in [X-Cluster], and load or start it", volume)
}

func (h handlers) backUp(r *handler.Request, in api.BackupRequest) (*api.VolumeBackups, error) {
	if err := repository.CheckWriter(h.Cluster); err != nil {
		return nil, err
	}
	in.Volume = r.PathValue("volume")
	p := h.Cached()
	d, err := FindBackedUp(p, in.Volume)
	if err != nil {
		return nil, err
	}
	out, err := h.backUpWithSet(r.Context(), p, d, in)
	r.Audit.Skip = err == nil && out.UnderWay
	return out, audited(r, err, "supersede", in.Supersede, "take-over", in.TakeOver, "new-repository", in.NewRepository)
}

func (h handlers) checkBackup(r *handler.Request, in api.BackupCheck) (*api.BackupChecked, error) {
	in.Volume = r.PathValue("volume")
	if in.Timeout <= 0 {
		return nil, api.BadRequest("a check needs a timeout above 0")
	}
	p := h.Cached()
	d, err := FindBackedUp(p, in.Volume)
	if err != nil {
		return nil, err
	}
	in.Units = d.UnitNames()
	// With Backup= in a .volume file, the container is another unit.
	for _, v := range volumestatus.VolumesOf(p).List(in.Volume) {
		in.Units = append(in.Units, v.Units...)
	}
	out, err := AskPrimary(r.Context(), h.Remote, p, d, calls.LocalCheckBackupCall, in)
	r.Audit.Skip = err == nil && out.UnderWay
	return out, audited(r, err)
}
