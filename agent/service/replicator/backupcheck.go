package replicator

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/service/replicator/trialrun"
	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
)

const (
	// checkSpaceBytes must be free in the pool besides a backup, for what both containers write.
	checkSpaceBytes = 768 << 20
	checkStopMax    = 2 * time.Minute
)

// backupChecker tests a backup: it restores the backup beside the volume, and starts a second instance of
// the volume's unit on it.
type backupChecker struct {
	*datasetEnv
	layout
	backups *backups
	secrets *backupSecrets

	checking slowCall[api.BackupChecked]
}

func (bc *backupChecker) checkForCaller(ctx context.Context, in api.BackupCheck) (api.BackupChecked, error) {
	out, done, err := bc.checking.await(ctx, bc.replicator, in.Attempt,
		func(ctx context.Context) (api.BackupChecked, error) {
			ctx, job, err := bc.backups.awaitBackupJob(ctx, in.Volume)
			if err != nil {
				return api.BackupChecked{}, err
			}
			defer bc.backups.finishBackupJob(job)
			var checked api.BackupChecked
			err = bc.secrets.withCurrentSecrets(ctx, job.order, func(ctx context.Context) (err error) {
				checked, err = bc.checkBackup(ctx, job.order, in)
				return err
			})
			if err != nil {
				return checked, api.Conflict("%s", oneLine(err))
			}
			return checked, nil
		})
	out.UnderWay = !done
	return out, err
}

// checkBackup restores the latest backups of a unit's volumes, and starts the unit on them.
func (bc *backupChecker) checkBackup(
	ctx context.Context, o order, in api.BackupCheck,
) (out api.BackupChecked, err error) {
	trial, err := trialrun.Find(ctx, bc.replicator.store, in.Units, in.Volume)
	if err != nil {
		return out, err
	}
	defer trial.Close()
	out.Unit = trial.Unit
	select { // two checks would count the same free space
	case bc.replicator.checking <- struct{}{}:
		defer func() { <-bc.replicator.checking }()
	case <-ctx.Done():
		return out, context.Cause(ctx)
	}
	if err := bc.backups.removeBackupLeftovers(); err != nil {
		return out, err
	}
	dirs := map[string]string{}
	for _, written := range slices.Sorted(maps.Keys(trial.Volumes)) {
		volume := trial.Volumes[written]
		if !slices.Contains(o.Volumes, volume) || volume != in.Volume && !bc.hasHadData(volume) {
			out.Empty = append(out.Empty, written)
			continue
		}
		from, err := bc.unpackLatest(ctx, o, volume, checkSpaceBytes)
		if err != nil {
			return out, err
		}
		dirs[written] = filepath.Join(bc.restoreDir(), volume)
		out.Backups = append(out.Backups, api.VolumeBackup{Volume: volume, ID: from.ID, Time: from.Time})
	}
	// A program that initializes an empty directory would pass, although the backup lacks the data.
	hasFiles, err := restic.HasFiles(filepath.Join(bc.restoreDir(), in.Volume))
	if err != nil || !hasFiles && bc.expectsFiles(in.Volume) {
		out.Failure = "the backup of " + in.Volume + " has no files"
		return out, err
	}
	out.NoFiles = !hasFiles
	name := "cluster-check-" + bc.name
	began := time.Now()
	out.OnlyStarted = trial.IsPlain()
	out.Failure, err = trial.Start(ctx, name, filepath.Join(bc.restoreDir(), ".empty"), dirs, in.Timeout)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), checkStopMax)
	defer cancel()
	err = errors.Join(err, trial.Stop(ctx, name))
	if out.Failure != "" {
		out.Output = trialrun.LastOutput(ctx, name, began)
	}
	return out, err
}

// unpackLatest writes a volume's latest backup into restoreDir.
func (bc *backupChecker) unpackLatest(
	ctx context.Context, o order, volume string, spareBytes int64,
) (b volumecalls.Backup, err error) {
	repo, err := bc.secrets.repository(o.backupOf(volume))
	if err != nil {
		return b, err
	}
	if b, err = resolveBackup(ctx, repo, volumecalls.Backup{Volume: volume, Of: volume}); err != nil {
		return b, err
	}
	if err := errors.Join(bc.replicator.makeSpace(b.Bytes+spareBytes), os.MkdirAll(bc.restoreDir(), 0o700)); err != nil {
		return b, err
	}
	return b, bc.backups.unpack(ctx, repo, b, bc.restoreDir(), func(int64) {})
}

// expectsFiles says whether a volume has files, may have some, or waits for its restore.
func (bc *backupChecker) expectsFiles(volume string) bool {
	hasFiles, err := restic.HasFiles(filepath.Join(bc.live(), volume))
	return hasFiles || err != nil || exists(bc.holdFile(volume))
}
