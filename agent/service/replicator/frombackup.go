package replicator

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
)

// resolveBackup completes a backup that no plan has chosen, and gives it the size that it takes here.
func resolveBackup(
	ctx context.Context, repo *restic.Repository, b volumecalls.Backup,
) (_ volumecalls.Backup, err error) {
	if b.Time.IsZero() {
		all, err := repo.Snapshots(ctx, b.Of)
		matches := slices.DeleteFunc(slices.Clone(all), func(s restic.Snapshot) bool { return !strings.HasPrefix(s.ID, b.ID) })
		switch {
		case err != nil:
			return b, err
		case len(all) == 0:
			return b, fmt.Errorf("the repository has no backup of volume %s; check its secret", b.Of)
		case b.ID != "" && len(matches) != 1:
			return b, fmt.Errorf("%d backups of volume %s have the ID %s; see clusterctl volume backups %[2]s", len(matches), b.Of, b.ID)
		}
		from := matches[len(matches)-1]
		b.ID, b.Time, b.Tags, b.LatestTags = from.ID, from.Instant(), from.Tags, all[len(all)-1].Tags
	}
	b.Bytes, err = repo.SpaceFor(ctx, restic.Snapshot{ID: b.ID, Tags: b.Tags})
	return b, err
}

// makeSpace refuses backups that would fill the pool, to which units are writing.
func (k *replicator) makeSpace(bytes int64) error {
	p, err := k.openPool()
	if err == nil {
		err = p.Reserve(bytes)
	}
	if err != nil {
		return fmt.Errorf("it needs %d MiB: %w", bytes>>20, err)
	}
	return nil
}

// unpack writes a backup to dir/VOLUME. restic checks each block against its hash.
func (d *dataset) unpack(ctx context.Context, repo *restic.Repository, b volumecalls.Backup, dir string, progress func(bytes int64)) error {
	target := filepath.Join(dir, ".unpacking") // the backup has the name of its own volume
	if err := repo.RestoreWithProgress(ctx, b.ID, target, progress); err != nil {
		if ctx.Err() == nil { // whatever the message: each version of restic has its own for damage
			d.setReadBack(true)
		}
		return fmt.Errorf("unpack backup %.8s of volume %s: %w; an earlier backup may be intact: clusterctl volume backups %[2]s", b.ID, b.Of, err)
	}
	if info, err := os.Lstat(filepath.Join(target, b.Of)); err != nil || !info.IsDir() {
		return fmt.Errorf("backup %.8s has no directory %s", b.ID, b.Of)
	}
	return errors.Join(os.Rename(filepath.Join(target, b.Of), filepath.Join(dir, b.Volume)), os.RemoveAll(target))
}

// unpackLatest writes a volume's latest backup into restoreDir.
func (d *dataset) unpackLatest(ctx context.Context, o order, volume string, spareBytes int64) (b volumecalls.Backup, err error) {
	repo, err := d.repository(o.backupOf(volume))
	if err != nil {
		return b, err
	}
	if b, err = resolveBackup(ctx, repo, volumecalls.Backup{Volume: volume, Of: volume}); err != nil {
		return b, err
	}
	if err := errors.Join(d.replicator.makeSpace(b.Bytes+spareBytes), os.MkdirAll(d.restoreDir(), 0o700)); err != nil {
		return b, err
	}
	return b, d.unpack(ctx, repo, b, d.restoreDir(), func(int64) {})
}

func (d *dataset) checkEmpty(in volumecalls.Download) error {
	for _, b := range in.Backups {
		hasData := exists(d.live()) && !d.isEmpty(b.Volume) && !d.isNew(b.Volume)
		if hasData && !in.Replace {
			return api.Conflict("volume %s is not empty; --replace keeps its content only as a snapshot", b.Volume)
		}
	}
	return nil
}

func (d *dataset) swapForCaller(ctx context.Context, in volumecalls.Download) (volumecalls.Downloaded, error) {
	if err := checkDownload(in); err != nil {
		return volumecalls.Downloaded{}, err
	}
	out, done, err := d.restoring.await(ctx, d.replicator, in.Attempt, func(ctx context.Context) (volumecalls.Downloaded, error) { return d.swapIn(ctx, in) })
	out.UnderWay = !done
	return out, err
}

// swapIn replaces volumes with their backups, at most once for an operation. After a restart or a
// failover it downloads them again.
func (d *dataset) swapIn(ctx context.Context, in volumecalls.Download) (out volumecalls.Downloaded, err error) {
	r := replacement{volumes: volumesOf(in), consumes: true, receipt: receipt{Operation: operationOf(in.Attempt)}, backupHistories: map[string]string{}}
	d.mu.Lock()
	made, err := d.receiptOf(r.Operation, r.volumes[0])
	d.mu.Unlock()
	switch {
	case err != nil:
		return out, err
	case made != nil && !made.Reverted:
		return volumecalls.Downloaded{Backups: in.Backups, Kept: made.Kept}, nil
	case slices.ContainsFunc(r.volumes, func(v string) bool { return !d.linked(v) }):
		return out, api.Conflict("not all of %s are in the pool; see clusterctl volume problems", strings.Join(r.volumes, ", "))
	}
	l := d.beginDownload(ctx, in)
	defer l.cancel()
	defer context.AfterFunc(ctx, l.cancel)()
	if <-l.unpacked; l.err != nil {
		return out, l.err
	}
	if err := d.checkEmpty(in); err != nil { // a unit may have written to it meanwhile
		return out, err
	}
	d.endBackupJob() // the former content must not become the latest backup of the restored one
	for _, b := range l.Backups {
		r.Backup = api.VolumeBackup{Volume: b.Volume, ID: b.ID, Time: b.Time}
		if b.Of == b.Volume { // later backups follow the latest, also if an older one was restored
			r.backupHistories[b.Volume] = d.historyAfterRestore(b.Volume, restic.Snapshot{ID: "latest", Tags: b.LatestTags})
		}
	}
	kept, err := d.restoreDownload(l, r)
	return volumecalls.Downloaded{Backups: l.Backups, Kept: kept}, err
}

func (d *dataset) restoreDownload(l *download, r replacement) (kept string, err error) {
	l.using.Lock()
	defer l.using.Unlock()
	d.mu.Lock()
	defer d.mu.Unlock()
	if !l.isIntact(d.order.GetTerm()) {
		return "", errInterrupted()
	}
	defer hook.Signal(d.wake)
	r.source, d.backups.retryAt = l.dir, time.Time{} // the restore may be what a refused backup asked for
	return d.replaceOnce(r)
}
