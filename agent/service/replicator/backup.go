package replicator

import (
	"cmp"
	"context"
	"encoding/base32"
	"encoding/binary"
	"errors"
	"fmt"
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
func (k *layout) historyFile(volume string) string {
	return filepath.Join(k.live(), ".backup-history."+volume)
}

// firstHistoryFile has the name for volumes without a historyFile. It is as old as the dataset, so
// a standby has it even if the primary dies just after a first backup. A dataset may lack it.
func (k *layout) firstHistoryFile() string { return filepath.Join(k.live(), ".backup-first-history") }

func (k *layout) newHistory() string {
	return base32.StdEncoding.EncodeToString(binary.BigEndian.AppendUint64(nil, k.random()))[:12]
}

// backupHistory returns the name that a volume's backups carry; empty: it has none yet.
func (k *layout) backupHistory(volume string) (string, error) {
	for _, file := range []string{k.historyFile(volume), k.firstHistoryFile()} {
		if text, err := os.ReadFile(file); !errors.Is(err, os.ErrNotExist) {
			return string(text), err
		}
	}
	return "", nil
}

// restoreDir has unpacked backups. It is outside the writable copy, and so is not replicated.
func (k *layout) restoreDir() string { return k.backupPath("restored") }

// hasHadData is false for a new volume, which may be waiting for its restore.
func (k *layout) hasHadData(volume string) bool {
	return exists(k.historyFile(volume)) || !k.isEmpty(volume)
}

// needsBackups is false for a new volume, and for one that no unit uses any more.
func (b *backups) needsBackups(volume string) bool {
	return b.hasHadData(volume) && !exists(b.holdFile(volume)) && !slices.Contains(b.next.Load().GetUnused(), volume)
}

func (b *backups) setHistory(volume, history string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.dataset.checkWritable(); err != nil {
		return err
	}
	return b.limit.despiteLimit(func() error { return b.host.WriteSync(b.live(), b.historyFile(volume), []byte(history)) })
}

func (b *backups) backUpNow(ctx context.Context, in api.BackupRequest) (api.VolumeBackups, error) {
	ctx, job, err := b.awaitBackupJob(ctx, in.Volume)
	if err != nil {
		return api.VolumeBackups{}, err
	}
	defer b.finishBackupJob(job)
	made, err := b.backUp(ctx, job.order, b.partAlone(in))
	if err != nil {
		return made, api.Conflict("%s", oneLine(err))
	}
	if in.TakeOver { // until a round follows, the set's newest complete backup is the other cluster's
		b.mu.Lock()
		b.setBackups.owed = true
		b.mu.Unlock()
	}
	return made, nil
}

// partAlone describes a backup of the present data, without a mark.
func (b *backups) partAlone(in api.BackupRequest) *backupPart {
	part := &backupPart{source: b.live(), began: time.Now()}
	part.Invitation = setbackup.Invitation{BackupRequest: in, Requested: in.Volume != ""}
	return part
}

// backUp makes a backup, and records the result. One that was interrupted stays due.
func (b *backups) backUp(ctx context.Context, o order, part *backupPart) (api.VolumeBackups, error) {
	isSkipped := func(volume string) bool { return volume != part.Volume && !b.needsBackups(volume) }
	volumes := slices.DeleteFunc(part.covered(o.Volumes), isSkipped)
	if len(volumes) == 0 { // they have become empty since the backup was due
		return api.VolumeBackups{}, nil
	}
	run := b.secrets.withCurrentSecrets
	if part.NewRepository || part.TakeOver || part.Supersede { // that consent was for the earlier repository
		run = b.secrets.untilSecretChanges
	}
	var made api.VolumeBackups
	var filled []string
	err := run(ctx, o, func(ctx context.Context) (err error) {
		repos, unopened := b.openRepositories(ctx, o, volumes, part.BackupRequest)
		made, filled, err = b.sendBackups(ctx, o, repos, volumes, part)
		return errors.Join(unopened, err)
	})
	if isJobResult(ctx) && !errors.Is(err, errSecretChanged) {
		b.noteBackup(backupResult{
			began: part.began, filled: filled, warning: made.Warning, requested: part.Requested, err: err,
		})
	}
	return made, err
}

// sendBackups sends volumes from one snapshot, and names those that had files. One that fails
// doesn't hold up the others.
func (b *backups) sendBackups(
	ctx context.Context, o order, repos map[string]*restic.Repository, volumes []string, part *backupPart,
) (made api.VolumeBackups, filled []string, err error) {
	if err := errors.Join(b.removeBackupLeftovers(), os.MkdirAll(b.backupPath(""), 0o700)); err != nil {
		return made, nil, err
	}
	omitted, err := b.snapshotToBackUp(part.source, b.backupPath("snapshot"))
	if err != nil {
		return made, nil, err
	}
	at := part.Mark.Instant
	if at.IsZero() {
		at = time.Now()
	}
	readsBack := exists(b.readBackFile())
	var warnings []string
	written := map[*restic.Repository]bool{}
	// Volumes without a series come last: a drill, whose other volumes are refused, must begin none.
	hasSeries := func(volume string) bool { return exists(b.historyFile(volume)) }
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
		sent, failed := b.sendBackup(ctx, o, repo, volume, content, part.BackupRequest)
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
		b.setReadBack(false)
	}
	slices.SortFunc(made.Backups, func(x, y api.VolumeBackup) int { return cmp.Compare(x.Volume, y.Volume) })
	slices.Sort(warnings)
	made.Warning = strings.Join(slices.Compact(warnings), "; ")
	return made, filled, err
}

// snapshotToBackUp always looks for long paths, since a backup reads all directories anyway.
func (b *backups) snapshotToBackUp(source, path string) (omitted omissions, err error) {
	omitted.nested, omitted.unlisted = b.host.Nested(b.live()) // a snapshot has only empty directories for them
	omitted.long, err = b.host.SnapshotShort(source, path)
	if err == nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.longPaths = omitted.long
	}
	return omitted, err
}

// forgetLongPaths is for a machine that stops being the primary. The lock is held.
func (b *backups) forgetLongPaths() { b.longPaths = nil }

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
func (b *backups) openRepositories(ctx context.Context, o order, volumes []string, in api.BackupRequest) (repos map[string]*restic.Repository, failed error) {
	repos = map[string]*restic.Repository{}
	for _, volume := range volumes {
		secret := o.Backup.For(volume).Secret
		if _, tried := repos[secret]; !tried {
			repo, err := b.openRepository(ctx, o, volume, in.NewRepository && secret == o.Backup.For(in.Volume).Secret)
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
func (b *backups) sendBackup(
	ctx context.Context, o order, repo *restic.Repository, volume string, content restic.Labels, in api.BackupRequest,
) (sent restic.Snapshot, err error) {
	all, err := repo.Snapshots(ctx, volume)
	if err != nil {
		return sent, err
	}
	own, err := b.backupLabels(o, volume)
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
	if own.History == "" || !exists(b.historyFile(volume)) {
		own.History = cmp.Or(own.History, b.newHistory())
		if err := b.setHistory(volume, own.History); err != nil {
			return sent, err
		}
	}
	own.Instant = content.Instant
	own.Together = content.Together
	own.Omits = content.Omits
	repo.Progress = func(bytes, of int64) { b.sending.Store(&api.BackupProgress{Volume: volume, Bytes: bytes, Of: of}) }
	defer b.sending.Store(nil)
	if exists(b.readBackFile()) {
		return repo.BackupAndReadBack(ctx, b.backupPath("snapshot"), volume, own)
	}
	return repo.Backup(ctx, b.backupPath("snapshot"), volume, own, latest.ID)
}

func (b *backups) backUpForCaller(ctx context.Context, in api.BackupRequest) (api.VolumeBackups, error) {
	out, done, err := b.backingUp.await(ctx, b.replicator, in.Attempt, func(ctx context.Context) (api.VolumeBackups, error) { return b.backUpNow(ctx, in) })
	if !done {
		return b.backupUnderWay(), nil
	}
	return out, err
}

// backupUnderWay is the answer to a caller who is to ask again.
func (b *backups) backupUnderWay() api.VolumeBackups {
	answer := api.VolumeBackups{UnderWay: true}
	if now := b.sending.Load(); now != nil {
		answer.Progress = []api.BackupProgress{*now}
	}
	return answer
}
