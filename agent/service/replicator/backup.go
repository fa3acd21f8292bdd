package replicator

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

	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/volume/setbackup"
)

// historyFile has a random name that all backups of a volume carry. It is replicated with the
// data. A new volume with an old name lacks it, and so can't hide the old one's backups.
func (k *disk) historyFile(volume string) string {
	return filepath.Join(k.live(), ".backup-history."+volume)
}

// firstHistoryFile has the name for volumes without a historyFile. It is as old as the dataset, so
// a standby has it even if the primary dies just after a first backup. A dataset may lack it.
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
	return d.hasHadData(volume) && !exists(d.holdFile(volume)) && !slices.Contains(d.next.Load().GetUnused(), volume)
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
	made, err := d.backUp(ctx, job.order, d.partAlone(in))
	if err != nil {
		return made, api.Conflict("%s", oneLine(err))
	}
	if in.TakeOver { // until a round follows, the set's newest complete backup is the other cluster's
		d.mu.Lock()
		d.setBackups.owed = true
		d.mu.Unlock()
	}
	return made, nil
}

// partAlone describes a backup of the present data, without a mark.
func (d *dataset) partAlone(in api.BackupRequest) *backupPart {
	part := &backupPart{source: d.live(), began: time.Now()}
	part.Invitation = setbackup.Invitation{BackupRequest: in, Requested: in.Volume != ""}
	return part
}

// backUp makes a backup, and records the result. One that was interrupted stays due.
func (d *dataset) backUp(ctx context.Context, o order, part *backupPart) (api.VolumeBackups, error) {
	isSkipped := func(volume string) bool { return volume != part.Volume && !d.needsBackups(volume) }
	volumes := slices.DeleteFunc(part.covered(o.Volumes), isSkipped)
	if len(volumes) == 0 { // they have become empty since the backup was due
		return api.VolumeBackups{}, nil
	}
	run := d.withCurrentSecrets
	if part.NewRepository || part.TakeOver || part.Supersede { // that consent was for the earlier repository
		run = d.untilSecretChanges
	}
	var made api.VolumeBackups
	var filled []string
	err := run(ctx, o, func(ctx context.Context) (err error) {
		repos, unopened := d.openRepositories(ctx, o, volumes, part.BackupRequest)
		made, filled, err = d.sendBackups(ctx, o, repos, volumes, part)
		return errors.Join(unopened, err)
	})
	if isJobResult(ctx) && !errors.Is(err, errSecretChanged) {
		d.noteBackup(backupResult{
			began: part.began, filled: filled, warning: made.Warning, requested: part.Requested, err: err,
		})
	}
	return made, err
}

// sendBackups sends volumes from one snapshot, and names those that had files. One that fails
// doesn't hold up the others.
func (d *dataset) sendBackups(
	ctx context.Context, o order, repos map[string]*restic.Repository, volumes []string, part *backupPart,
) (made api.VolumeBackups, filled []string, err error) {
	if err := errors.Join(d.removeBackupLeftovers(), os.MkdirAll(d.backupPath(""), 0o700)); err != nil {
		return made, nil, err
	}
	omitted, err := d.snapshotToBackUp(part.source, d.backupPath("snapshot"))
	if err != nil {
		return made, nil, err
	}
	at := part.Mark.Instant
	if at.IsZero() {
		at = time.Now()
	}
	readsBack := exists(d.readBackFile())
	var warnings []string
	written := map[*restic.Repository]bool{}
	// Volumes without a series come last: a drill, whose other volumes are refused, must begin none.
	hasSeries := func(volume string) bool { return exists(d.historyFile(volume)) }
	first := slices.DeleteFunc(slices.Clone(volumes), func(volume string) bool { return !hasSeries(volume) })
	for _, volume := range append(first, slices.DeleteFunc(slices.Clone(volumes), hasSeries)...) {
		if !hasSeries(volume) && needsTakeOver(err) {
			break
		}
		repo := repos[o.Backup.For(volume).Secret]
		if repo == nil {
			continue // it could not be opened
		}
		content := restic.Labels{Instant: at, Together: part.Mark.Volumes, Omits: len(omitted.in(volume)) > 0}
		sent, failed := d.sendBackup(ctx, o, repo, volume, content, part.BackupRequest)
		if failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		if !written[repo] {
			written[repo] = true
			_ = repo.Unlock(ctx) // a stale lock that stays blocks only a prune, which then says so
		}
		made.Backups = append(made.Backups, api.VolumeBackup{Volume: volume, ID: sent.ID, Time: at})
		warnings = append(warnings, backupWarnings(ctx, repo, volume, sent)...)
		if content.Omits {
			warnings = append(warnings, "the backup of "+volume+" lacks "+strings.Join(omitted.in(volume), ", "))
		}
		if !sent.IsEmpty() {
			filled = append(filled, volume)
		}
	}
	if readsBack && len(made.Backups) == len(volumes) && len(filled) > 0 {
		d.setReadBack(false)
	}
	slices.SortFunc(made.Backups, func(a, b api.VolumeBackup) int { return cmp.Compare(a.Volume, b.Volume) })
	slices.Sort(warnings)
	made.Warning = strings.Join(slices.Compact(warnings), "; ")
	return made, filled, err
}

// backupWarnings say why a good backup may not help after a loss.
func backupWarnings(ctx context.Context, repo *restic.Repository, volume string, sent restic.Snapshot) (warnings []string) {
	const holesBytesMax = 1 << 30
	size, _ := sent.Size()
	if room, err := repo.SpaceFor(ctx, sent); err == nil && room-size > holesBytesMax {
		warnings = append(warnings, fmt.Sprintf("a restore of %s needs %d MiB, because this restic fills the holes of sparse files; install restic 0.15 or later", volume, room>>20))
	}
	return warnings
}

// openRepositories returns the volumes' repositories by their secrets; nil for those that fail.
func (d *dataset) openRepositories(ctx context.Context, o order, volumes []string, in api.BackupRequest) (repos map[string]*restic.Repository, failed error) {
	repos = map[string]*restic.Repository{}
	for _, volume := range volumes {
		secret := o.Backup.For(volume).Secret
		if _, tried := repos[secret]; !tried {
			repo, err := d.openRepository(ctx, o, volume, in.NewRepository && secret == o.Backup.For(in.Volume).Secret)
			repos[secret], failed = repo, errors.Join(failed, err)
		}
	}
	return repos, failed
}

// backupOf returns an order that has only a volume's repository.
func (o order) backupOf(volume string) order {
	return order{Dataset: &registry.Dataset{Backup: o.Backup.For(volume)}, sentSecrets: o.sentSecrets}
}

// sendBackup takes from content the labels that describe the snapshot, and adds those of the series.
func (d *dataset) sendBackup(
	ctx context.Context, o order, repo *restic.Repository, volume string, content restic.Labels, in api.BackupRequest,
) (sent restic.Snapshot, err error) {
	all, err := repo.Snapshots(ctx, volume)
	if err != nil {
		return sent, err
	}
	own, err := d.backupLabels(o, volume)
	if err != nil {
		return sent, err
	}
	var latest restic.Snapshot
	if len(all) > 0 {
		latest = all[len(all)-1]
		if err := checkSeries(volume, own, latest, in); err != nil {
			return sent, err
		}
	}
	if own.History == "" || !exists(d.historyFile(volume)) {
		own.History = cmp.Or(own.History, d.newHistory())
		if err := d.setHistory(volume, own.History); err != nil {
			return sent, err
		}
	}
	own.Instant = content.Instant
	own.Together = content.Together
	own.Omits = content.Omits
	repo.Progress = func(bytes, of int64) { d.sending.Store(&api.BackupProgress{Volume: volume, Bytes: bytes, Of: of}) }
	defer d.sending.Store(nil)
	if exists(d.readBackFile()) {
		return repo.BackupAndReadBack(ctx, d.backupPath("snapshot"), volume, own)
	}
	return repo.Backup(ctx, d.backupPath("snapshot"), volume, own, latest.ID)
}

func (d *dataset) backUpForCaller(ctx context.Context, in api.BackupRequest) (api.VolumeBackups, error) {
	out, done, err := d.backingUp.await(ctx, d.replicator, in.Attempt, func(ctx context.Context) (api.VolumeBackups, error) { return d.backUpNow(ctx, in) })
	if !done {
		return d.backupUnderWay(), nil
	}
	return out, err
}

// backupUnderWay is the answer to a caller who is to ask again.
func (d *dataset) backupUnderWay() api.VolumeBackups {
	answer := api.VolumeBackups{UnderWay: true}
	if now := d.sending.Load(); now != nil {
		answer.Progress = []api.BackupProgress{*now}
	}
	return answer
}
