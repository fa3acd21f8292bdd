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
