package replicator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/volume/pool"
	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/volume/repository"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// A failed backup is tried again after retryMin, and then at doubling intervals.
	backupRetryMin = time.Minute
	backupRetryMax = time.Hour
	// backupJobMax ends a job that hangs, which would block all later ones.
	backupJobMax = 24 * time.Hour
	// backupOrderWait is how long a job waits for a unit that was only just loaded, and for its secret.
	backupOrderWait = 10 * time.Second
)

// backups sends a dataset's volumes to their restic repositories, and deletes old backups there. It runs
// one job at a time, on the primary.
type backups struct {
	*datasetEnv
	layout
	dataset    backupSource
	limit      *quota
	secrets    *backupSecrets
	setBackups *setBackups

	backingUp slowCall[api.VolumeBackups]
	sending   atomic.Pointer[api.BackupProgress] // nil: no backup is being sent

	// The dataset's lock guards these.
	backupSchedule
	longPaths []string // that the last backup lacks
}

// backupSchedule is when a dataset's next backup is due, and how the last one has ended.
type backupSchedule struct {
	state   *registry.BackupState // nil until this machine has held the dataset with Backup=
	planned []string              // the calendars from which the due time was computed
	tidy    bool                  // what a crash may have left is gone
	job     *backupJob
	expiry  expiry

	hastened []string  // see lacksFirstBackup
	searchAt time.Time // when volumes without a backup are next searched for files

	retryAt    time.Time
	retryAfter time.Duration
	triedWith  time.Time // when the secret of the last attempt was written
	waitsUntil time.Time // when a due backup begins even without its secrets; zero: none waits
}

// backupJob is a backup, an expiry, a restore or a check. A dataset has one at a time.
type backupJob struct {
	order
	cancel   context.CancelCauseFunc
	done     chan struct{}
	givesWay bool // to a call
}

func (b *backups) report(o order) *registry.BackupState {
	if o.GetBackup() == nil {
		return nil
	}
	return proto.CloneOf(b.state)
}

func (k *layout) backupPath(name string) string { return filepath.Join(k.dir, "backup", name) }

// lacksSecret says that the secret of a volume's repository is not here. The lock is held.
func (b *backups) lacksSecret() bool {
	o := b.dataset.appliedOrder()
	return slices.ContainsFunc(o.Volumes, func(v string) bool {
		return !exists(b.secrets.secretFile(o.backupOf(v)))
	})
}

// tendBackups begins a backup if one is due. Only run calls it.
func (b *backups) tendBackups(ctx context.Context) {
	b.mu.Lock()
	defer b.mu.Unlock()
	o := b.dataset.appliedOrder()
	waitsUntil := b.waitsUntil
	b.waitsUntil = time.Time{}
	set := b.setBackups
	isBusy := b.job != nil || set.asking || len(set.unsent()) > 0
	if isBusy || !b.dataset.isLoaded() {
		return
	}
	if !b.tidy {
		err := errors.Join(b.removeBackupLeftovers(), b.setBackups.removeSentParts(), pool.RemoveAbandonedExports(b.dir))
		if err != nil {
			b.replicator.log.Warn("rest of an interrupted backup or restore not removed", "dataset", b.name, "error", err)
		}
	}
	b.tidy = true
	if o.GetBackup() == nil || b.dataset.checkWritable() != nil {
		return
	}
	b.planBackup(ctx)
	now := time.Now()
	due := b.state.DueUnixMs != 0 && now.UnixMilli() >= b.state.DueUnixMs || b.state.Failure != ""
	set.actAlone = set.actAlone && due
	if !o.inUse || b.dataset.mayBeDeposed() || repository.IsDrill(o.clusterID) {
		return
	}
	// The secret arrives with the unit, and a new one may be the remedy.
	if due && now.Before(b.retryAt) && b.newestSecretTime().Equal(b.triedWith) {
		return
	}
	asksAgain := set.owed && !now.Before(set.askAt)
	mayExpire := !b.expiry.dueSince.IsZero() || b.state.ExpiryFailure != ""
	if !due && !asksAgain && !mayExpire {
		return
	}
	if b.isLockedByOperation() {
		return
	}
	if !due && asksAgain {
		b.setBackups.askForRound(ctx, false)
		return
	}
	if !due {
		b.tendExpiry(ctx)
		return
	}
	// On a new primary, the order can be here before the unit's secrets.
	if end := cmp.Or(waitsUntil, now.Add(backupOrderWait)); now.Before(end) && !set.actAlone && b.lacksSecret() {
		b.waitsUntil = end
		return
	}
	b.beginDueBackup(ctx)
}

// beginDueBackup leaves the backup to a round of the set, if it can. The lock is held.
func (b *backups) beginDueBackup(ctx context.Context) {
	set := b.setBackups
	// Retries are made alone, or a wrong password would cause hourly backups of the whole set.
	isRetry := b.state.Failure != ""
	if !isRetry && !set.actAlone {
		if !time.Now().Before(set.askAt) {
			b.setBackups.askForRound(ctx, true)
		}
		return
	}
	if isRetry {
		b.forgetOutdatedFailure()
	}
	set.actAlone = false
	set.owed = set.owed || isRetry
	ctx, job := b.beginBackupJob(ctx)
	b.replicator.workers.Go(func() {
		defer b.finishBackupJob(job)
		_, _ = b.backUp(ctx, job.order, b.partAlone(api.BackupRequest{})) // the result is in the report
	})
}

// isLockedByOperation holds backups back: between the steps of a restore, the present data would become
// the next volume's latest backup. The lock is held.
func (b *backups) isLockedByOperation() bool {
	return slices.ContainsFunc(b.dataset.appliedOrder().Volumes, func(v string) bool {
		return b.replicator.store.VolumeLocks().CheckUnlocked(v) != nil
	})
}

// planBackup keeps the due time current. A machine that has made no backup makes one at once,
// also after a move. The lock is held.
func (b *backups) planBackup(ctx context.Context) {
	if b.state == nil {
		b.state = &registry.BackupState{}
		if text, err := os.ReadFile(b.backupPath(stateFile)); err != nil || proto.Unmarshal(text, b.state) != nil {
			b.state.Reset() // a backup is then due
		}
	}
	if now := time.Now().UnixMilli(); b.state.LastUnixMs > now { // the clock was set back
		b.state.LastUnixMs, b.planned = now, nil
	}
	switch calendars := b.dataset.appliedOrder().Backup.Calendars; {
	case !slices.ContainsFunc(b.dataset.appliedOrder().Volumes, b.needsBackups):
		// A file that came and went, as at a program's start, leaves nothing due, and nothing to retry.
		b.state.DueUnixMs = 0
		b.state.Failure = ""
		b.planned = nil
		b.setBackups.owed = false
	case b.state.LastUnixMs == 0:
		if b.state.DueUnixMs == 0 {
			b.state.DueUnixMs = time.Now().UnixMilli()
			b.saveBackupState()
		}
	case !slices.Equal(b.planned, calendars):
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), answerMax)
		defer cancel()
		next, err := restic.Next(ctx, calendars, time.UnixMilli(b.state.LastUnixMs))
		if b.planned = calendars; err != nil {
			b.state.Failure, b.state.FailedUnixMs, b.retryAt = err.Error(), time.Now().UnixMilli(), time.Now().Add(backupRetryMax)
		} else {
			b.state.DueUnixMs = next.UnixMilli()
		}
		b.saveBackupState()
	}
	if now := time.Now(); b.state.DueUnixMs > now.UnixMilli() && now.After(b.searchAt) {
		if slices.ContainsFunc(b.dataset.appliedOrder().Volumes, b.lacksFirstBackup) {
			b.state.DueUnixMs = now.UnixMilli()
		}
		b.searchAt = now.Add(1000 * time.Since(now)) // a volume may have many empty directories
	}
}

// lacksFirstBackup says that a volume has got its files since the last backup. It says so once,
// because files that come and go may be in no snapshot. The lock is held.
func (b *backups) lacksFirstBackup(volume string) bool {
	if slices.Contains(b.state.Volumes, volume) || slices.Contains(b.hastened, volume) || !b.needsBackups(volume) {
		return false
	}
	has, _ := restic.HasFiles(filepath.Join(b.live(), volume)) // the next scheduled backup reports an error
	if has {
		b.hastened = append(b.hastened, volume)
	}
	return has
}

// backupResult is how an attempt has ended.
type backupResult struct {
	began     time.Time
	filled    []string // the volumes that had files
	warning   string
	requested bool // by an operator
	err       error
}

// isJobResult is false if the job was interrupted, which says nothing about the repository.
func isJobResult(ctx context.Context) bool {
	return ctx.Err() == nil || errors.Is(context.Cause(ctx), errBackupTooLong)
}

// noteBackup records the result of an attempt.
func (b *backups) noteBackup(r backupResult) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.state.Next = ""
	if refused := new(refusedBackup); errors.As(r.err, &refused) {
		b.state.Next = refused.command
	}
	if err := r.err; err == nil {
		b.replicator.log.Info("backup made", "dataset", b.name)
		b.state.Volumes, b.state.Warning, b.state.Identified = r.filled, r.warning, true
		b.state.Partial = nil
		b.expiry.noteBackup(time.Now(), r.requested)
		b.state.LastUnixMs, b.state.Failure, b.state.FailedUnixMs = r.began.UnixMilli(), "", 0
		b.state.DueUnixMs, b.planned, b.retryAt, b.retryAfter = time.Now().UnixMilli(), nil, time.Time{}, 0
	} else {
		b.replicator.log.Warn("backup failed", "dataset", b.name, "error", err)
		b.state.Failure, b.state.FailedUnixMs = oneLine(err), time.Now().UnixMilli()
		if b.state.Partial == nil {
			b.state.Partial = map[string]int64{}
		}
		for _, volume := range r.filled {
			b.state.Partial[volume] = r.began.UnixMilli()
		}
		b.retryAfter = backoff.Double(b.retryAfter, backupRetryMin, backupRetryMax)
		b.retryAt = time.Now().Add(b.retryAfter)
	}
	b.saveBackupState()
}

// saveBackupState only logs an error: a state that is lost costs one backup too many.
func (b *backups) saveBackupState() {
	text, err := proto.Marshal(b.state)
	if err = errors.Join(err, os.MkdirAll(b.backupPath(""), 0o700)); err == nil {
		err = b.host.WriteSync(b.backupPath(""), b.backupPath(stateFile), text)
	}
	if err != nil {
		b.replicator.log.Warn("state of backups not saved", "dataset", b.name, "error", err)
	}
}

// beginBackupJob needs the lock, and that there is no job. finishBackupJob must follow.
func (b *backups) beginBackupJob(ctx context.Context) (context.Context, *backupJob) {
	ctx, cancel := context.WithCancelCause(ctx)
	limit := time.AfterFunc(backupJobMax, func() { cancel(errBackupTooLong) })
	b.triedWith = b.newestSecretTime()
	b.job = &backupJob{order: b.dataset.appliedOrder(), done: make(chan struct{}), cancel: func(cause error) {
		limit.Stop()
		cancel(cause)
	}}
	return ctx, b.job
}

var errBackupTooLong = fmt.Errorf("restic did not finish in %v", backupJobMax)

// awaitBackupJob begins a job for a call about a volume, once the present one has ended.
func (b *backups) awaitBackupJob(ctx context.Context, volume string) (context.Context, *backupJob, error) {
	return b.awaitJob(ctx, func() (isReady bool, _ error) {
		if b.dataset.appliedOrder().Backup == nil || !slices.Contains(b.dataset.appliedOrder().Volumes, volume) {
			return false, api.Conflict("this machine has no order to back up volume %s; try again", volume)
		}
		return b.dataset.appliedOrder().inUse && !b.lacksSecret(), nil
	})
}

// awaitJob begins a job once the present one has ended. It calls check with the lock held, and waits
// up to backupOrderWait for its error to pass, and for it to be ready.
func (b *backups) awaitJob(
	ctx context.Context, check func() (isReady bool, _ error),
) (context.Context, *backupJob, error) {
	for end := time.Now().Add(backupOrderWait); ; {
		b.mu.Lock()
		isReady := false
		err := b.dataset.checkWritable()
		if err == nil {
			isReady, err = check()
		}
		if job := b.job; job != nil && job.givesWay {
			job.cancel(errExpiryGivesWay)
		}
		mayBegin := err == nil && b.job == nil
		if mayBegin && (isReady || time.Now().After(end)) {
			defer b.mu.Unlock()
			if b.dataset.appliedOrder().Backup != nil {
				b.planBackup(ctx)
			}
			ctx, job := b.beginBackupJob(ctx)
			return ctx, job, nil
		}
		b.mu.Unlock()
		if err != nil && time.Now().After(end) {
			return nil, nil, err
		}
		if !backoff.Sleep(ctx, 100*time.Millisecond) {
			return nil, nil, ctx.Err()
		}
	}
}

func (b *backups) finishBackupJob(job *backupJob) {
	job.cancel(nil)
	err := b.removeBackupLeftovers()
	b.mu.Lock()
	b.job = nil
	b.tidy = b.tidy && err == nil // else tendBackups tries again, and logs
	b.mu.Unlock()
	close(job.done)
	hook.Signal(b.wake)
}

var errBackupInterrupted = errors.New("the machine stops, or no longer holds the volume")

// endBackupJob interrupts the job, if any, and the parts that wait for it. It returns at their end.
func (b *backups) endBackupJob() {
	b.mu.Lock()
	job := b.job
	parts := b.setBackups.unsent()
	b.mu.Unlock()
	for _, part := range parts {
		part.cancel(errBackupInterrupted)
	}
	if job != nil {
		job.cancel(errBackupInterrupted)
		<-job.done
	}
	for _, part := range parts {
		<-part.done
	}
}

// removeBackupLeftovers deletes the temporary snapshot and the staging directory.
func (b *backups) removeBackupLeftovers() (err error) {
	if snapshot := b.backupPath("snapshot"); exists(snapshot) {
		err = b.host.Delete(snapshot)
	}
	return errors.Join(err, os.RemoveAll(b.restoreDir()))
}

// eraseBackupDir forgets this machine's backups; the repository keeps them. The lock is held.
func (b *backups) eraseBackupDir() error {
	err := errors.Join(b.removeBackupLeftovers(), b.setBackups.removeSentParts(), pool.RemoveExports(b.dir))
	if err != nil {
		return err
	}
	b.backupSchedule = backupSchedule{job: b.job}
	return os.RemoveAll(b.backupPath(""))
}
