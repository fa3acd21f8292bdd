package volumes

import (
	"crypto/rand"
	"fmt"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/volumes/replica"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
)

// checkDatasetRemoval makes the checks of the removal of a replicated volume, and changes nothing.
func checkDatasetRemoval(r *handler.Request, p *status.Snapshot, v api.Volume) error {
	d, err := replica.FindToChange(p, v.Name)
	if err != nil {
		return err
	}
	return volumestatus.VolumesOf(p).RemoveFrom(d, namedVolumes(r, v)) // it changes only d, which is decoded for this call
}

// backUpLast returns nil once the volumes of a removal may go.
func (h handlers) backUpLast(r *handler.Request, p *status.Snapshot, v api.Volume) error {
	if replica.WaivesLastBackup(r) {
		r.Audit.Add(volumecalls.AllowNoBackup, true)
		return nil
	}
	if err := checkDatasetRemoval(r, p, v); err != nil {
		return err
	}
	backups := replica.LastBackups{Remote: h.Remote, Authority: h.backups.Authority}
	request := volumecalls.LastBackupRequest{Attempt: rand.Text(), Volumes: namedVolumes(r, v)}
	made, err := backups.TakeIfChanged(r.Context(), p, request)
	if err != nil {
		return fmt.Errorf("%w; nothing was deleted; correct that, or add --%s", err, volumecalls.AllowNoBackup)
	}
	if made.UnderWay {
		return api.NoAnswer("volume %s: its last backup is under way, and nothing was deleted yet; try again", v.Name)
	}
	return nil
}
