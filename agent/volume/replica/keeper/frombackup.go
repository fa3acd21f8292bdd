package keeper

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/volume/replica/restic"
	"github.com/clusterd/clusterd/registry/api"
)

func (d *dataset) restoreBackup(ctx context.Context, in api.BackupRestore) (api.VolumeBackup, error) {
	d.mu.Lock()
	made, err := d.receiptOf(operationOf(in.Attempt), in.Volume)
	d.mu.Unlock()
	if err != nil {
		return api.VolumeBackup{}, err
	} else if made != nil && !made.Reverted {
		return made.Backup, nil
	}
	ctx, job, err := d.awaitBackupJob(ctx, in.Volume)
	if err != nil {
		return api.VolumeBackup{}, err
	}
	defer d.finishBackupJob(job)
	from, err := d.fetchBackup(ctx, job.order, in)
	if err != nil {
		return api.VolumeBackup{}, api.Conflict("%s", oneLine(err))
	}
	d.keeper.log.Info("volume restored from a backup", "volume", in.Volume, "backup", from.ID)
	return api.VolumeBackup{Volume: in.Volume, ID: from.ID, Time: from.Time}, nil
}

func (d *dataset) fetchBackup(ctx context.Context, o order, in api.BackupRestore) (restic.Snapshot, error) {
	if err := errors.Join(d.checkRestorable(in), d.removeBackupLeftovers()); err != nil {
		return restic.Snapshot{}, err
	}
	from, latest, err := d.unpackBackup(ctx, o, in.Volume, in.ID, 0)
	if err != nil {
		return from, err
	}
	// Later backups follow the latest, also if an older one was restored.
	return from, d.swapInBackup(in, from, d.historyAfterRestore(in.Volume, latest))
}

// unpackBackup writes a volume's backup into restoreDir: the one whose ID begins with id, or the latest.
func (d *dataset) unpackBackup(ctx context.Context, o order, volume, id string, spareBytes int64) (from, latest restic.Snapshot, err error) {
	o = o.backupOf(volume)
	repo, err := d.repository(o)
	if err != nil {
		return from, latest, err
	}
	all, err := repo.Snapshots(ctx, volume)
	matches := slices.DeleteFunc(slices.Clone(all), func(s restic.Snapshot) bool { return !strings.HasPrefix(s.ID, id) })
	switch {
	case err != nil:
		return from, latest, err
	case len(all) == 0:
		return from, latest, fmt.Errorf("the repository has no backup of volume %s; check the secret %s", volume, o.Backup.Secret)
	case id != "" && len(matches) != 1:
		return from, latest, fmt.Errorf("%d backups of volume %s have the ID %s; see restic snapshots --tag %[2]s", len(matches), volume, id)
	}
	from, latest = matches[len(matches)-1], all[len(all)-1]
	if err := d.makeRoom(ctx, repo, from.ID, spareBytes); err != nil {
		return from, latest, err
	}
	if err := repo.Restore(ctx, from.ID, d.restoreDir()); err != nil {
		return from, latest, err
	}
	if info, err := os.Lstat(filepath.Join(d.restoreDir(), volume)); err != nil || !info.IsDir() {
		return from, latest, fmt.Errorf("the backup has no directory %s", volume)
	}
	return from, latest, nil
}

// makeRoom refuses a backup that would fill the pool, to which units are writing.
func (d *dataset) makeRoom(ctx context.Context, repo *restic.Repository, id string, spareBytes int64) error {
	size, err := repo.Size(ctx, id)
	if err != nil {
		return err
	}
	p, err := d.keeper.openPool()
	if err == nil {
		err = p.Reserve(size + spareBytes)
	}
	if err != nil {
		return fmt.Errorf("it needs %d MiB: %w", (size+spareBytes)>>20, err)
	}
	return os.MkdirAll(d.restoreDir(), 0o700)
}

func (d *dataset) checkRestorable(in api.BackupRestore) error {
	if err := d.keeper.checkNoContainer(in.Volume); err != nil {
		return err
	}
	if !in.Replace && !d.isEmpty(in.Volume) {
		return errors.New("the volume is not empty; --replace keeps its content only as a snapshot")
	}
	return nil
}

// swapInBackup replaces a volume with the staged one. Its present state is kept as a snapshot.
func (d *dataset) swapInBackup(in api.BackupRestore, from restic.Snapshot, history string) error {
	if err := d.checkRestorable(in); err != nil { // a unit may have written to it meanwhile
		return err
	}
	made := receipt{Operation: operationOf(in.Attempt), Backup: api.VolumeBackup{Volume: in.Volume, ID: from.ID, Time: from.Time}}
	if _, err := d.restore(replacement{source: d.restoreDir(), volumes: []string{in.Volume}, receipt: made, backupHistory: history}); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.backups.retryAt = time.Time{} // the restore may be what a refused backup asked for
	return nil
}

func (d *dataset) restoreBackupForCaller(ctx context.Context, in api.BackupRestore) (api.VolumeBackup, error) {
	out, done, err := d.restoring.await(ctx, d.keeper, in.Attempt, func(ctx context.Context) (api.VolumeBackup, error) { return d.restoreBackup(ctx, in) })
	out.UnderWay = !done
	return out, err
}
