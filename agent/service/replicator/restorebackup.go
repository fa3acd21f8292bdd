package replicator

import (
	"context"
	"fmt"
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
		matches := slices.DeleteFunc(slices.Clone(all), func(s restic.Snapshot) bool {
			return !strings.HasPrefix(s.ID, b.ID)
		})
		switch {
		case err != nil:
			return b, err
		case len(all) == 0:
			return b, fmt.Errorf("the repository has no backup of volume %s; check its secret", b.Of)
		case b.ID != "" && len(matches) != 1:
			return b, fmt.Errorf("%d backups of volume %s have the ID %s; see clusterctl volume backups %[2]s", len(matches), b.Of, b.ID)
		}
		from := matches[len(matches)-1]
		b.ID = from.ID
		b.Time = from.Instant()
		b.Tags = from.Tags
		b.LatestTags = all[len(all)-1].Tags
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

func (dl *downloader) checkEmpty(in volumecalls.Download) error {
	for _, b := range in.Backups {
		hasData := exists(dl.live()) && !dl.isEmpty(b.Volume) && !dl.isNew(b.Volume)
		if hasData && !in.Replace {
			return api.Conflict("volume %s is not empty; --replace keeps its content only as a snapshot", b.Volume)
		}
	}
	return nil
}

func (dl *downloader) swapForCaller(ctx context.Context, in volumecalls.Download) (volumecalls.Downloaded, error) {
	if err := checkDownload(in); err != nil {
		return volumecalls.Downloaded{}, err
	}
	work := func(ctx context.Context) (volumecalls.Downloaded, error) { return dl.swapIn(ctx, in) }
	out, done, err := dl.swapping.await(ctx, dl.replicator, in.Attempt, work)
	out.UnderWay = !done
	return out, err
}

// swapIn replaces volumes with their backups, at most once for an operation. After a restart or a
// failover it downloads them again.
func (dl *downloader) swapIn(ctx context.Context, in volumecalls.Download) (out volumecalls.Downloaded, err error) {
	r := replacement{volumes: volumesOf(in), consumes: true, receipt: receipt{Operation: operationOf(in.Attempt)},
		backupHistories: map[string]string{}}
	dl.mu.Lock()
	made, err := dl.restores.receiptOf(r.Operation, r.volumes[0])
	dl.mu.Unlock()
	switch {
	case err != nil:
		return out, err
	case made != nil && !made.Reverted:
		return volumecalls.Downloaded{Backups: in.Backups, Kept: made.Kept}, nil
	case slices.ContainsFunc(r.volumes, func(v string) bool { return !dl.linked(v) }):
		return out, api.Conflict("not all of %s are in the pool; see clusterctl volume problems", strings.Join(r.volumes, ", "))
	}
	l := dl.beginDownload(ctx, in)
	defer l.cancel()
	defer context.AfterFunc(ctx, l.cancel)()
	if <-l.unpacked; l.err != nil {
		return out, l.err
	}
	if err := dl.checkEmpty(in); err != nil { // a unit may have written to it meanwhile
		return out, err
	}
	dl.backups.endBackupJob() // the former content must not become the latest backup of the restored one
	for _, b := range l.Backups {
		r.Backup = api.VolumeBackup{Volume: b.Volume, ID: b.ID, Time: b.Time}
		if b.Of == b.Volume { // later backups follow the latest, also if an older one was restored
			r.backupHistories[b.Volume] = dl.backups.historyAfterRestore(b.Volume,
				restic.Snapshot{ID: "latest", Tags: b.LatestTags})
		}
	}
	kept, err := dl.restoreDownload(l, r)
	return volumecalls.Downloaded{Backups: l.Backups, Kept: kept}, err
}

func (dl *downloader) restoreDownload(l *download, r replacement) (kept string, err error) {
	l.using.Lock()
	defer l.using.Unlock()
	dl.mu.Lock()
	defer dl.mu.Unlock()
	if !l.isIntact(dl.dataset.appliedOrder().GetTerm()) {
		return "", errInterrupted()
	}
	defer hook.Signal(dl.wake)
	r.source = l.dir
	dl.backups.retryAt = time.Time{} // the restore may be what a refused backup asked for
	return dl.restores.replaceOnce(r)
}
