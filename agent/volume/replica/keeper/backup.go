package keeper

import (
	"cmp"
	"context"
	"encoding/base32"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/volume/replica/restic"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// historyFile has a random name that all backups of a volume carry. It is replicated with the
// data. A new volume with an old name lacks it, and so can't hide the old one's backups.
func (k *disk) historyFile(volume string) string {
	return filepath.Join(k.live(), ".backup-history."+volume)
}

// firstHistoryFile has the name for volumes without a historyFile. It is as old as the dataset, so
// a standby has it even if the holder dies just after a first backup. Older datasets lack it.
func (k *disk) firstHistoryFile() string { return filepath.Join(k.live(), ".backup-first-history") }

func (k *disk) newHistory() string {
	return base32.StdEncoding.EncodeToString(binary.BigEndian.AppendUint64(nil, k.random()))[:12]
}

// backupHistory returns the name that a volume's backups carry; empty: it has none yet.
func (k *disk) backupHistory(volume string) (string, error) {
	for _, file := range []string{k.historyFile(volume), k.firstHistoryFile()} {
		if text, err := os.ReadFile(file); !errors.Is(err, os.ErrNotExist) {
			return string(text), err
		}
	}
	return "", nil
}

// restoreDir has unpacked backups. It is outside the writable copy, and so is not replicated.
func (k *disk) restoreDir() string { return k.backupPath("restored") }

func (k *disk) isEmpty(volume string) bool {
	dir, err := os.Open(filepath.Join(k.live(), volume))
	if err != nil {
		return false
	}
	defer dir.Close()
	_, err = dir.Readdirnames(1)
	return errors.Is(err, io.EOF)
}

// hasHadData is false for a new volume, which may be waiting for its restore.
func (k *disk) hasHadData(volume string) bool {
	return exists(k.historyFile(volume)) || !k.isEmpty(volume)
}

// needsBackups is false for a new volume, and for one that no unit uses any more.
func (d *dataset) needsBackups(volume string) bool {
	return d.hasHadData(volume) && !slices.Contains(d.next.Load().GetUnused(), volume)
}

func (d *dataset) setHistory(volume, history string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.checkWritable(); err != nil {
		return err
	}
	return d.despiteLimit(func() error { return d.host.WriteSync(d.live(), d.historyFile(volume), []byte(history)) })
}

func oneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }

func (d *dataset) backUpNow(ctx context.Context, in api.BackupRequest) (api.VolumeBackups, error) {
	ctx, job, err := d.awaitBackupJob(ctx, in.Volume)
	if err != nil {
		return api.VolumeBackups{}, err
	}
	defer d.finishBackupJob(job)
	made, err := d.backUp(ctx, job.order, in)
	if err != nil {
		err = api.Conflict("%s", oneLine(err))
	}
	return api.VolumeBackups{Backups: made}, err
}

// backUp makes a backup, and records the result. One that was interrupted stays due.
func (d *dataset) backUp(ctx context.Context, o order, in api.BackupRequest) ([]api.VolumeBackup, error) {
	began := time.Now()
	volumes := slices.DeleteFunc(slices.Clone(o.Volumes), func(v string) bool { return v != in.Volume && !d.needsBackups(v) })
	made, err := d.sendBackups(ctx, o, volumes, in)
	if err == nil && len(made) == 0 {
		err = errors.New("the volume is empty")
	}
	if ctx.Err() == nil || errors.Is(context.Cause(ctx), errBackupTooLong) {
		d.noteBackup(began, err)
	}
	return made, err
}

// sendBackups sends volumes from one snapshot. One that fails doesn't hold up the others.
func (d *dataset) sendBackups(ctx context.Context, o order, volumes []string, in api.BackupRequest) (made []api.VolumeBackup, err error) {
	repos, err := d.prepareRepositories(ctx, o, volumes)
	if err := errors.Join(d.removeBackupLeftovers(), os.MkdirAll(d.backupPath(""), 0o700)); err != nil {
		return nil, err
	}
	if err := d.snapshotToBackUp(d.backupPath("snapshot")); err != nil {
		return nil, err
	}
	at := time.Now()
	for _, volume := range volumes {
		repo := repos[o.Backup.For(volume).Secret]
		if repo == nil {
			continue // err says why
		}
		id, failed := d.sendBackup(ctx, repo, volume, in.Supersede && volume == in.Volume)
		if err = errors.Join(err, failed); failed == nil {
			made = append(made, api.VolumeBackup{Volume: volume, ID: id, Time: at})
		}
	}
	return made, err
}

// prepareRepositories returns the volumes' repositories by their secrets; nil for those that fail.
func (d *dataset) prepareRepositories(ctx context.Context, o order, volumes []string) (repos map[string]*restic.Repository, failed error) {
	repos = map[string]*restic.Repository{}
	for _, volume := range volumes {
		secret := o.Backup.For(volume).Secret
		if _, tried := repos[secret]; tried {
			continue
		}
		repo, err := d.repository(o.backupOf(volume))
		if err == nil {
			err = d.keeper.prepareRepository(ctx, repo)
		}
		if err != nil {
			repo, failed = nil, errors.Join(failed, err)
		}
		repos[secret] = repo
	}
	return repos, failed
}

// backupOf returns an order that has only a volume's repository.
func (o order) backupOf(volume string) order {
	return order{Dataset: &registry.Dataset{Backup: o.Backup.For(volume)}}
}

// prepareRepository removes stale locks, or creates the repository.
func (k *keeper) prepareRepository(ctx context.Context, repo *restic.Repository) error {
	if err := repo.Unlock(ctx); !errors.Is(err, restic.ErrNoRepository) {
		return err
	}
	// Two at once would leave two keys, of which only one fits.
	select {
	case k.initializing <- struct{}{}:
		defer func() { <-k.initializing }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	err := repo.Init(ctx)
	if err != nil && repo.Unlock(ctx) == nil {
		return nil // another one was first
	}
	return err
}

func (d *dataset) sendBackup(ctx context.Context, repo *restic.Repository, volume string, supersede bool) (id string, err error) {
	all, err := repo.Snapshots(ctx, volume)
	if err != nil {
		return "", err
	}
	history, err := d.backupHistory(volume)
	if err != nil {
		return "", err
	}
	parent := ""
	if len(all) > 0 {
		latest := all[len(all)-1]
		if parent = latest.ID; !supersede && (history == "" || history != latest.History()) {
			return "", fmt.Errorf("the repository has backups of another volume named %s, which this one would hide; "+
				"restore them: clusterctl volume restore %[1]s --from-backup; or keep the present data: clusterctl volume backup %[1]s --supersede", volume)
		}
	}
	if history == "" || !exists(d.historyFile(volume)) {
		history = cmp.Or(history, d.newHistory())
		if err := d.setHistory(volume, history); err != nil {
			return "", err
		}
	}
	return repo.Backup(ctx, d.backupPath("snapshot"), volume, history, parent)
}

func (d *dataset) backUpForCaller(ctx context.Context, in api.BackupRequest) (api.VolumeBackups, error) {
	out, done, err := d.backingUp.await(ctx, d.keeper, in.Attempt, func(ctx context.Context) (api.VolumeBackups, error) { return d.backUpNow(ctx, in) })
	out.UnderWay = !done
	return out, err
}
