package replicator

import (
	"context"
	"errors"
	"os"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/version"
)

// reportRelease is for a leader of 0.5. Without the number, that leader would give the primary no
// grantors, and pass its barriers unanswered.
func reportRelease(r *registry.DatasetReplica) { r.Release = uint32(version.Current) }

// restoreBackupForCaller is swapForCaller for a control machine of 0.5, which makes this call without
// an operation. The secret is the unit's.
func (dl *downloader) restoreBackupForCaller(ctx context.Context, in api.BackupRestore) (api.VolumeBackup, error) {
	out, done, err := dl.swapping.await(ctx, dl.replicator, in.Attempt, func(
		ctx context.Context,
	) (out volumecalls.Downloaded, err error) {
		_, job, err := dl.backups.awaitBackupJob(ctx, in.Volume) // it waits for the secret
		if err != nil {
			return out, err
		}
		dl.backups.finishBackupJob(job)
		o := job.backupOf(in.Volume)
		secret, _ := os.ReadFile(dl.secrets.secretFile(o)) // repository explains an error
		_, err = dl.secrets.repository(o)
		if err := errors.Join(dl.replicator.checkNoContainer(in.Volume), err); err != nil {
			return out, api.Conflict("%s", oneLine(err))
		}
		return dl.swapIn(ctx, volumecalls.Download{Attempt: in.Attempt, Replace: in.Replace,
			Backups: []volumecalls.Backup{{Volume: in.Volume, Of: in.Volume, ID: in.ID}},
			Secrets: map[string][]byte{in.Volume: secret}})
	})
	if !done || err != nil {
		return api.VolumeBackup{UnderWay: !done}, err
	}
	return api.VolumeBackup{Volume: in.Volume, ID: out.Backups[0].ID, Time: out.Backups[0].Time}, nil
}
