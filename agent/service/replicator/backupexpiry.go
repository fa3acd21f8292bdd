package replicator

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/volume/setbackup"
	"github.com/clusterd/clusterd/unit"
)

const (
	// expiryPause is the least time from one expiry to the next after a scheduled backup. A prune
	// reads the whole repository's index, and holds up all its writers.
	expiryPause = 20 * time.Hour
	// expiryLockedMax is for how long other writers may put off an expiry before that is a problem.
	expiryLockedMax = 12 * time.Hour
)

var errExpiryGivesWay = errors.New("an operator's request comes first")

// expiry is when a dataset's old backups are deleted. That only ever follows a good backup.
type expiry struct {
	dueSince time.Time // zero: none is due
	retryAt  time.Time
	doneAt   time.Time
	// unfinished says that the last attempt may have deleted snapshots, and left their data.
	unfinished bool
}

func (e *expiry) noteBackup(now time.Time, requested bool) {
	if requested {
		e.retryAt, e.doneAt = time.Time{}, time.Time{}
	}
	if e.dueSince.IsZero() && now.Sub(e.doneAt) > expiryPause {
		e.dueSince = now
	}
}

// noteAttempt returns the failure to report, if any.
func (e *expiry) noteAttempt(now time.Time, err error, jitter time.Duration) (failure string) {
	e.unfinished = true
	mustWait := errors.Is(err, restic.ErrLocked) || errors.Is(err, errExpiryGivesWay)
	switch {
	case err == nil:
		*e = expiry{doneAt: now}
	case mustWait && now.Sub(e.dueSince) < expiryLockedMax:
		e.retryAt = now.Add(backupRetryMin + jitter)
	default:
		e.retryAt, failure = now.Add(backupRetryMax+jitter), oneLine(err)
	}
	return failure
}

// tendExpiry begins to delete old backups if that is due. The lock is held, and there is no job.
func (b *backups) tendExpiry(ctx context.Context) {
	if len(b.dataset.appliedOrder().Backup.Keep) == 0 {
		b.expiry, b.state.ExpiryFailure = expiry{}, ""
	}
	if !b.newestSecretTime().Equal(b.triedWith) {
		b.expiry.retryAt = time.Time{}
	}
	if b.expiry.dueSince.IsZero() || time.Now().Before(b.expiry.retryAt) {
		return
	}
	ctx, job := b.beginBackupJob(ctx)
	job.givesWay = true
	unfinished := b.expiry.unfinished
	b.replicator.workers.Go(func() {
		defer b.finishBackupJob(job)
		err := b.secrets.withCurrentSecrets(ctx, job.order, func(ctx context.Context) error {
			err := b.expireBackups(ctx, job.order, unfinished)
			unfinished = true // for a second attempt
			return err
		})
		b.mu.Lock()
		defer b.mu.Unlock()
		failure := b.expiry.noteAttempt(time.Now(), err, time.Duration(b.random()%uint64(backupRetryMin)))
		if isJobResult(ctx) && b.state != nil {
			b.state.ExpiryFailure = failure
			b.saveBackupState()
		}
	})
}

func (b *backups) expireBackups(ctx context.Context, o order, unfinished bool) error {
	volumes := slices.DeleteFunc(slices.Clone(o.Volumes), func(v string) bool { return o.Backup.Keep[v] == nil || !b.needsBackups(v) })
	repos, failed := b.openRepositories(ctx, o, volumes, api.BackupRequest{})
	expired := map[*restic.Repository][]string{}
	for _, volume := range volumes {
		if repo := repos[o.Backup.For(volume).Secret]; repo != nil {
			ids, err := b.expiredBackups(ctx, o, repo, volume)
			expired[repo], failed = append(expired[repo], ids...), errors.Join(failed, err)
		}
	}
	for repo, ids := range expired {
		if len(ids) == 0 && !unfinished {
			continue
		}
		if err := repo.Forget(ctx, ids); err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		b.replicator.log.Info("old backups deleted", "dataset", b.name, "count", len(ids))
	}
	return failed
}

// expiredBackups are only ever the volume's own, and none once another has taken over its name.
func (b *backups) expiredBackups(ctx context.Context, o order, repo *restic.Repository, volume string) ([]string, error) {
	own, err := b.backupLabels(o, volume)
	if err != nil {
		return nil, err
	}
	all, err := repo.Snapshots(ctx, volume)
	if len(all) == 0 || !own.Owns(all[len(all)-1]) || own.IsOvertakenBy(all[len(all)-1]) {
		return nil, err
	}
	series, keep := slices.DeleteFunc(all, func(s restic.Snapshot) bool { return !own.Owns(s) }), o.Backup.Keep[volume]
	periods := unit.BackupKeep{Daily: keep.Daily, Weekly: keep.Weekly, Monthly: keep.Monthly}
	return b.expiredInSet(ctx, o, series, periods)
}

// expiredInSet also applies keep to the complete backups of the volume's set, as a series of their own. So
// the backups that follow while another volume is away don't displace them.
func (b *backups) expiredInSet(
	ctx context.Context, o order, series []restic.Snapshot, keep unit.BackupKeep,
) ([]string, error) {
	expired := restic.Expired(series, keep, time.Now())
	isElsewhere := func(volume string) bool { return !slices.Contains(o.Volumes, volume) }
	concernsOthers := func(s restic.Snapshot) bool {
		return slices.Contains(expired, s.ID) && slices.ContainsFunc(setbackup.VolumesIn(s.Tags), isElsewhere)
	}
	if !slices.ContainsFunc(series, concernsOthers) {
		return expired, nil
	}
	complete, err := b.replicator.completeBackups(ctx, series[0].Volume())
	if err != nil {
		return nil, err
	}
	isIncomplete := func(s restic.Snapshot) bool { return !slices.Contains(complete, s.ID) }
	spare := restic.Expired(slices.DeleteFunc(slices.Clone(series), isIncomplete), keep, time.Now())
	isKept := func(id string) bool { return slices.Contains(complete, id) && !slices.Contains(spare, id) }
	return slices.DeleteFunc(expired, isKept), nil
}
