package datasets

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server/route"
	"github.com/clusterd/clusterd/registry/status"
)

// findBackedUp returns the dataset of a volume whose unit has Backup=.
func findBackedUp(p *status.Snapshot, volume string) (status.Dataset, error) {
	d := p.Datasets()[volume]
	if d.GetBackup() != nil {
		return d, nil
	}
	problem := api.Conflict
	if len(p.Volumes(volume)) == 0 {
		problem = api.NotFound
	}
	return d, problem("no unit on a machine asks for backups of volume %s; give its unit Backup= in [X-Cluster], and load or start it", volume)
}

func (h handlers) backUp(r *route.Request, in api.BackupRequest) (*api.VolumeBackups, error) {
	in.Volume = r.PathValue("volume")
	r.Audit.Add("volume", in.Volume, "supersede", in.Supersede)
	p := h.Cached()
	d, err := findBackedUp(p, in.Volume)
	if err != nil {
		return nil, err
	}
	out, err := AskHolder(r.Context(), h.Remote, p, d, api.LocalBackUpCall, in)
	r.Audit.Skip = err == nil && out.UnderWay
	return out, err
}

func (h handlers) restoreBackup(r *route.Request, in api.BackupRestore) (*api.VolumeBackup, error) {
	in.Volume = r.PathValue("volume")
	r.Audit.Add("volume", in.Volume, "backup", in.ID, "replace", in.Replace)
	p := h.Cached()
	d, err := findBackedUp(p, in.Volume)
	if err != nil {
		return nil, err
	}
	out, err := AskHolder(r.Context(), h.Remote, p, d, api.LocalRestoreBackupCall, in)
	r.Audit.Skip = err == nil && out.UnderWay
	return out, err
}

func (h handlers) checkBackup(r *route.Request, in api.BackupCheck) (*api.BackupChecked, error) {
	in.Volume = r.PathValue("volume")
	r.Audit.Add("volume", in.Volume)
	if in.Timeout <= 0 {
		return nil, api.BadRequest("a check needs a timeout above 0")
	}
	p := h.Cached()
	d, err := findBackedUp(p, in.Volume)
	if err != nil {
		return nil, err
	}
	in.Units = d.UnitNames()
	for _, v := range p.Volumes(in.Volume) { // with Backup= in a .volume file, the container is another unit
		in.Units = append(in.Units, v.Units...)
	}
	out, err := AskHolder(r.Context(), h.Remote, p, d, api.LocalCheckBackupCall, in)
	r.Audit.Skip = err == nil && out.UnderWay
	return out, err
}
