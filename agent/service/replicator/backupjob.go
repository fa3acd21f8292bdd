package replicator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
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

// backups is the schedule of a dataset's backups. The dataset's lock guards it.
type backups struct {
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

func (k *disk) backupPath(name string) string { return filepath.Join(k.dir, "backup", name) }

func (d *dataset) isPrimary(o order) bool {
	return o.GetPrimary() == d.replicator.machine && !o.InElection() && !o.Removed
}

// checkWritable returns an error unless what is written now stays in the dataset. The lock is held.
func (d *dataset) checkWritable() error {
	if !d.serves || !d.isPrimary(*d.next.Load()) || d.order.Phase != registry.DatasetPhase_DATASET_SERVING {
		return api.Conflict("this machine does not hold the volume now, or is handing it over; try again")
	}
	return nil
}

func (d *dataset) secretFile(o order) string {
	return filepath.Join(d.replicator.secrets, o.Backup.GetUnit(), o.Backup.GetSecret())
}

// secretTime is zero if the secret is not here.
func (d *dataset) secretTime(o order) (at time.Time) {
	if info, err := os.Stat(d.secretFile(o)); err == nil {
		return info.ModTime()
	}
	return at
}

// lacksSecret says that the secret of a volume's repository is not here. The lock is held.
func (d *dataset) lacksSecret() bool {
	return slices.ContainsFunc(d.order.Volumes, func(v string) bool { return !exists(d.secretFile(d.order.backupOf(v))) })
}

func (d *dataset) readSecret(o order) ([]byte, error) {
	name := o.Backup.Secret
	if text, wasSent := o.sentSecrets[name]; wasSent && len(text) == 0 {
		return nil, fmt.Errorf("the secret %s is not set; set it: clusterctl secret set %[1]s", name)
	} else if wasSent {
		return text, nil
	}
	text, err := os.ReadFile(d.secretFile(o))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("the secret %s is not set, or has not arrived with %s; set it: clusterctl secret set %[1]s", name, o.Backup.Unit)
	}
	return text, err
}

func (d *dataset) repository(o order) (*restic.Repository, error) {
	name := o.Backup.Secret
	text, err := d.readSecret(o)
	if err != nil {
		return nil, err
	}
	repo, err := restic.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("secret %s: %w", name, err)
	}
	repo.CacheDir = d.backupPath("cache")
	return repo, nil
}

// tendBackups begins a backup if one is due. Only run calls it.
func (d *dataset) tendBackups(ctx context.Context) {
	d.mu.Lock()
	defer d.mu.Unlock()
	b := &d.backups
	waitsUntil := b.waitsUntil
	b.waitsUntil = time.Time{}
	set := &d.setBackups
	isBusy := b.job != nil || set.asking || len(set.unsent()) > 0
	if isBusy || !d.loaded {
		return
	}
	if !b.tidy {
		err := errors.Join(d.removeBackupLeftovers(), d.removeSentParts(), pool.RemoveAbandonedExports(d.dir))
		if err != nil {
			d.replicator.log.Warn("rest of an interrupted backup or restore not removed", "dataset", d.name, "error", err)
		}
	}
	if b.tidy = true; d.order.GetBackup() == nil || d.checkWritable() != nil {
		return
	}
	d.planBackup(ctx)
	now := time.Now()
	due := b.state.DueUnixMs != 0 && now.UnixMilli() >= b.state.DueUnixMs || b.state.Failure != ""
	set.actAlone = set.actAlone && due
	if !d.order.inUse || d.mayBeDeposed() || repository.IsDrill(d.order.clusterID) {
		return
	}
	// The secret arrives with the unit, and a new one may be the remedy.
	if due && now.Before(b.retryAt) && d.newestSecretTime().Equal(b.triedWith) {
		return
	}
	asksAgain := set.owed && !now.Before(set.askAt)
	mayExpire := !b.expiry.dueSince.IsZero() || b.state.ExpiryFailure != ""
	if !due && !asksAgain && !mayExpire {
		return
	}
	if d.isLockedByOperation() {
		return
	}
	if !due && asksAgain {
		d.askForRound(ctx, false)
		return
	}
	if !due {
		d.tendExpiry(ctx)
		return
	}
	// On a new primary, the order can be here before the unit's secrets.
	if end := cmp.Or(waitsUntil, now.Add(backupOrderWait)); now.Before(end) && !set.actAlone && d.lacksSecret() {
		b.waitsUntil = end
		return
	}
	d.beginDueBackup(ctx)
}

// beginDueBackup leaves the backup to a round of the set, if it can. The lock is held.
func (d *dataset) beginDueBackup(ctx context.Context) {
	set := &d.setBackups
	// Retries are made alone, or a wrong password would cause hourly backups of the whole set.
	isRetry := d.backups.state.Failure != ""
	if !isRetry && !set.actAlone {
		if !time.Now().Before(set.askAt) {
			d.askForRound(ctx, true)
		}
		return
	}
	if isRetry {
		d.forgetOutdatedFailure()
	}
	set.actAlone = false
	set.owed = set.owed || isRetry
	ctx, job := d.beginBackupJob(ctx)
	d.replicator.workers.Go(func() {
		defer d.finishBackupJob(job)
		_, _ = d.backUp(ctx, job.order, d.partAlone(api.BackupRequest{})) // the result is in the report
	})
}

// isLockedByOperation holds backups back: between the steps of a restore, the present data would become
// the next volume's latest backup. The lock is held.
func (d *dataset) isLockedByOperation() bool {
	locks := d.replicator.store.VolumeLocks()
	return slices.ContainsFunc(d.order.Volumes, func(v string) bool { return locks.CheckUnlocked(v) != nil })
}

// mayBeDeposed says that the machine has fenced itself, and that no standby still takes it for the
// primary. Its old data must not become the latest backup. The lock is held.
func (d *dataset) mayBeDeposed() bool {
	for _, s := range d.standbys {
		if s.problem == nil {
			return false
		}
	}
	return len(d.standbys) > 0 && (exists(d.replicator.fenceEnded) || d.order.PrimaryGrant().GetOpen() && !d.hasLease())
}

// planBackup keeps the due time current. A machine that has made no backup makes one at once,
// also after a move. The lock is held.
func (d *dataset) planBackup(ctx context.Context) {
	b := &d.backups
	if b.state == nil {
		b.state = &registry.BackupState{}
		if text, err := os.ReadFile(d.backupPath(stateFile)); err != nil || proto.Unmarshal(text, b.state) != nil {
			b.state.Reset() // a backup is then due
		}
	}
	if now := time.Now().UnixMilli(); b.state.LastUnixMs > now { // the clock was set back
		b.state.LastUnixMs, b.planned = now, nil
	}
	switch calendars := d.order.Backup.Calendars; {
	case !slices.ContainsFunc(d.order.Volumes, d.needsBackups):
		// A file that came and went, as at a program's start, leaves nothing due, and nothing to retry.
		b.state.DueUnixMs = 0
		b.state.Failure = ""
		b.planned = nil
		d.setBackups.owed = false
	case b.state.LastUnixMs == 0:
		if b.state.DueUnixMs == 0 {
			b.state.DueUnixMs = time.Now().UnixMilli()
			d.saveBackupState()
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
		d.saveBackupState()
	}
	if now := time.Now(); b.state.DueUnixMs > now.UnixMilli() && now.After(b.searchAt) {
		if slices.ContainsFunc(d.order.Volumes, d.lacksFirstBackup) {
			b.state.DueUnixMs = now.UnixMilli()
		}
		b.searchAt = now.Add(1000 * time.Since(now)) // a volume may have many empty directories
	}
}

// lacksFirstBackup says that a volume has got its files since the last backup. It says so once,
// because files that come and go may be in no snapshot. The lock is held.
func (d *dataset) lacksFirstBackup(volume string) bool {
	if slices.Contains(d.backups.state.Volumes, volume) || slices.Contains(d.backups.hastened, volume) || !d.needsBackups(volume) {
		return false
	}
	has, _ := restic.HasFiles(filepath.Join(d.live(), volume)) // the next scheduled backup reports an error
	if has {
		d.backups.hastened = append(d.backups.hastened, volume)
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
func (d *dataset) noteBackup(r backupResult) {
	d.mu.Lock()
	defer d.mu.Unlock()
	b := &d.backups
	b.state.Next = ""
	if refused := new(refusedBackup); errors.As(r.err, &refused) {
		b.state.Next = refused.command
	}
	if err := r.err; err == nil {
		d.replicator.log.Info("backup made", "dataset", d.name)
		b.state.Volumes, b.state.Warning, b.state.Identified = r.filled, r.warning, true
		b.state.Partial = nil
		b.expiry.noteBackup(time.Now(), r.requested)
		b.state.LastUnixMs, b.state.Failure, b.state.FailedUnixMs = r.began.UnixMilli(), "", 0
		b.state.DueUnixMs, b.planned, b.retryAt, b.retryAfter = time.Now().UnixMilli(), nil, time.Time{}, 0
	} else {
		d.replicator.log.Warn("backup failed", "dataset", d.name, "error", err)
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
	d.saveBackupState()
}

// saveBackupState only logs an error: a state that is lost costs one backup too many.
func (d *dataset) saveBackupState() {
	text, err := proto.Marshal(d.backups.state)
	if err = errors.Join(err, os.MkdirAll(d.backupPath(""), 0o700)); err == nil {
		err = d.host.WriteSync(d.backupPath(""), d.backupPath(stateFile), text)
	}
	if err != nil {
		d.replicator.log.Warn("state of backups not saved", "dataset", d.name, "error", err)
	}
}

// beginBackupJob needs the lock, and that there is no job. finishBackupJob must follow.
func (d *dataset) beginBackupJob(ctx context.Context) (context.Context, *backupJob) {
	ctx, cancel := context.WithCancelCause(ctx)
	limit := time.AfterFunc(backupJobMax, func() { cancel(errBackupTooLong) })
	d.backups.triedWith = d.newestSecretTime()
	d.backups.job = &backupJob{order: d.order, done: make(chan struct{}), cancel: func(cause error) {
		limit.Stop()
		cancel(cause)
	}}
	return ctx, d.backups.job
}

var errBackupTooLong = fmt.Errorf("restic did not finish in %v", backupJobMax)

// awaitBackupJob begins a job for a call about a volume, once the present one has ended.
func (d *dataset) awaitBackupJob(ctx context.Context, volume string) (context.Context, *backupJob, error) {
	return d.awaitJob(ctx, func() (isReady bool, _ error) {
		if d.order.Backup == nil || !slices.Contains(d.order.Volumes, volume) {
			return false, api.Conflict("this machine has no order to back up volume %s; try again", volume)
		}
		return d.order.inUse && !d.lacksSecret(), nil
	})
}

// awaitJob begins a job once the present one has ended. It calls check with the lock held, and waits
// up to backupOrderWait for its error to pass, and for it to be ready.
func (d *dataset) awaitJob(
	ctx context.Context, check func() (isReady bool, _ error),
) (context.Context, *backupJob, error) {
	for end := time.Now().Add(backupOrderWait); ; {
		d.mu.Lock()
		isReady := false
		err := d.checkWritable()
		if err == nil {
			isReady, err = check()
		}
		if job := d.backups.job; job != nil && job.givesWay {
			job.cancel(errExpiryGivesWay)
		}
		mayBegin := err == nil && d.backups.job == nil
		if mayBegin && (isReady || time.Now().After(end)) {
			defer d.mu.Unlock()
			if d.order.Backup != nil {
				d.planBackup(ctx)
			}
			ctx, job := d.beginBackupJob(ctx)
			return ctx, job, nil
		}
		d.mu.Unlock()
		if err != nil && time.Now().After(end) {
			return nil, nil, err
		}
		if !backoff.Sleep(ctx, 100*time.Millisecond) {
			return nil, nil, ctx.Err()
		}
	}
}

func (d *dataset) finishBackupJob(job *backupJob) {
	job.cancel(nil)
	err := d.removeBackupLeftovers()
	d.mu.Lock()
	d.backups.job = nil
	d.backups.tidy = d.backups.tidy && err == nil // else tendBackups tries again, and logs
	d.mu.Unlock()
	close(job.done)
	hook.Signal(d.wake)
}

var errBackupInterrupted = errors.New("the machine stops, or no longer holds the volume")

// endBackupJob interrupts the job, if any, and the parts that wait for it. It returns at their end.
func (d *dataset) endBackupJob() {
	d.mu.Lock()
	job := d.backups.job
	parts := d.setBackups.unsent()
	d.mu.Unlock()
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
func (k *disk) removeBackupLeftovers() (err error) {
	if snapshot := k.backupPath("snapshot"); exists(snapshot) {
		err = k.host.Delete(snapshot)
	}
	return errors.Join(err, os.RemoveAll(k.restoreDir()))
}

// eraseBackupDir forgets this machine's backups; the repository keeps them. The lock is held.
func (d *dataset) eraseBackupDir() error {
	if err := errors.Join(d.removeBackupLeftovers(), d.removeSentParts(), pool.RemoveExports(d.dir)); err != nil {
		return err
	}
	d.backups = backups{job: d.backups.job}
	return os.RemoveAll(d.backupPath(""))
}
