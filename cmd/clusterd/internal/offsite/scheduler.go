package offsite

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// A failed backup is tried again after retryMin, and then at doubling intervals.
	retryMin, retryMax = time.Minute, time.Hour
	jobMax             = 24 * time.Hour
	commitMax          = 10 * time.Second
	// lookEvery is the least time between two looks at the schedule.
	lookEvery = 500 * time.Millisecond
)

// Scheduler makes the backups that are due while this machine leads. All fields are required.
type Scheduler struct {
	Cache  *registry.Cache
	Store  registry.Records
	Leader registry.Precondition
	Log    *slog.Logger
	Secret func(view registry.View, name string) ([]byte, error)
	Write  func(io.Writer, registry.View) error // as backup.Write
	Next   func(ctx context.Context, calendars []string, after time.Time) (time.Time, error)
	Do     func(context.Context, Job) (Outcome, error)
}

// inputs are the records after whose change a failed backup is tried again at once.
type inputs struct{ schedule, secret registry.Precondition }

func inputsIn(view registry.View, schedule *registry.BackupSchedule) inputs {
	return inputs{view.Unchanged(registry.BackupScheduleKey), view.Unchanged(registry.SecretKey(schedule.Secret))}
}

// Run works until ctx ends.
func (s Scheduler) Run(ctx context.Context) {
	var tried inputs
	var retryAt time.Time
	var pause time.Duration
	for backoff.Sleep(ctx, lookEvery) {
		changed, view := s.Cache.Changed(), s.Cache.View()
		var timeout <-chan time.Time
		// A new clusterd may lead while its copy is still being listed. A backup of that would lack units.
		isComplete := view.Revision() > 0
		schedule := registry.Lookup[registry.BackupSchedule](view, registry.BackupScheduleKey)
		if isComplete && schedule != nil && !schedule.Paused {
			if now := inputsIn(view, schedule); now != tried {
				tried, retryAt, pause = now, time.Time{}, 0
			}
			result := cmp.Or(registry.Lookup[registry.BackupResult](view, registry.BackupResultKey), &registry.BackupResult{})
			wait := max(untilDue(schedule, result, time.Now()), time.Until(retryAt))
			if wait <= 0 {
				pause = backoff.Double(pause, retryMin, retryMax)
				if s.attempt(ctx, view, schedule, result) {
					pause = 0
				}
				retryAt = time.Now().Add(pause)
				continue
			}
			timeout = time.After(min(wait, time.Minute)) // the clock may be set
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-timeout:
		}
	}
}

func untilDue(schedule *registry.BackupSchedule, result *registry.BackupResult, now time.Time) time.Duration {
	clockSetBack := result.LastUnixMs > now.UnixMilli()
	if result.Request != schedule.Request || result.Failure != "" || clockSetBack {
		return 0
	}
	return time.UnixMilli(result.DueUnixMs).Sub(now)
}

// attempt makes a backup and records the result. A change of the schedule or its secret interrupts it.
func (s Scheduler) attempt(ctx context.Context, view registry.View, schedule *registry.BackupSchedule, result *registry.BackupResult) (succeeded bool) {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, interrupt := context.WithCancel(ctx)
	defer interrupt()
	unchanged := view.Unchanged(registry.BackupScheduleKey)
	watching.Go(func() {
		defer interrupt()
		for backoff.Sleep(ctx, lookEvery) && inputsIn(s.Cache.View(), schedule) == inputsIn(view, schedule) {
		}
	})
	isRequested := result.Request != schedule.Request
	schedule.NewRepository = schedule.NewRepository && isRequested
	var progress func(string)
	if isRequested { // somebody may be waiting for it
		progress = s.recordProgress(ctx, proto.CloneOf(result), unchanged)
	}
	result.Progress = ""
	result.Request, result.Failure, result.DueUnixMs = schedule.Request, "", time.Now().UnixMilli()
	switch err := s.backUp(ctx, view, schedule, result, progress); {
	case ctx.Err() != nil:
		return false
	case err != nil:
		result.Failure = fmt.Sprintf("%.1000s", err)
		s.Log.Warn("backup of the cluster failed", "error", err)
	default:
		s.Log.Info("backup of the cluster made", "snapshot", result.Snapshot, "images", result.Images)
	}
	writing, cancel := context.WithTimeout(ctx, commitMax)
	defer cancel()
	if _, err := s.Store.Commit(writing, []registry.Precondition{s.Leader, unchanged}, []registry.Op{{Key: registry.BackupResultKey, Value: registry.Encode(result)}}); err != nil {
		s.Log.Warn("result of the cluster's backup not recorded", "error", err)
		return false
	}
	return s.Cache.Fresh(writing) == nil && result.Failure == ""
}

// recordProgress returns a function that adds its text to the stored result of the earlier attempt.
func (s Scheduler) recordProgress(
	ctx context.Context, earlier *registry.BackupResult, schedule registry.Precondition,
) func(what string) {
	return func(what string) {
		ctx, cancel := context.WithTimeout(ctx, commitMax)
		defer cancel()
		earlier.Progress = what
		op := registry.Op{Key: registry.BackupResultKey, Value: registry.Encode(earlier)}
		_, _ = s.Store.Commit(ctx, []registry.Precondition{s.Leader, schedule}, []registry.Op{op}) // the backup goes on
	}
}

// backUp notes a complete backup in result.
func (s Scheduler) backUp(
	ctx context.Context, view registry.View, schedule *registry.BackupSchedule, result *registry.BackupResult,
	progress func(what string),
) error {
	ctx, cancel := context.WithTimeoutCause(ctx, jobMax, fmt.Errorf("restic did not finish in %v", jobMax))
	defer cancel()
	began := time.Now()
	next, err := s.Next(ctx, unit.Backup{Calendar: schedule.Calendar}.Calendars(), began)
	if err != nil {
		return err
	}
	job, err := s.newJob(view, schedule)
	if err != nil {
		return err
	}
	job.Progress = progress
	outcome, err := s.Do(ctx, job)
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	if outcome.Snapshot != "" {
		result.LastUnixMs, result.DueUnixMs = began.UnixMilli(), next.UnixMilli()
		result.Snapshot, result.Images, result.Local = outcome.Snapshot, uint32(len(job.Images)), outcome.Local
	}
	if outcome.Failure != "" {
		return errors.New(outcome.Failure)
	}
	return nil
}

func (s Scheduler) newJob(view registry.View, schedule *registry.BackupSchedule) (job Job, err error) {
	cluster := registry.Lookup[registry.Cluster](view, registry.ClusterKey)
	if cluster == nil {
		return job, registry.ErrNoCluster
	}
	job = Job{Cluster: cluster.Id, Epoch: cluster.Epoch, Keys: schedule.Recipients, NewRepository: schedule.NewRepository,
		Images: imagesInUse(status.New(view, status.NewFiles(), status.Health{}, time.Now()))}
	if job.Secret, err = s.Secret(view, schedule.Secret); err != nil {
		return job, err
	}
	if job.Keep, err = unit.ParseBackupKeep(schedule.Keep); err != nil {
		return job, err
	}
	var sealed bytes.Buffer
	err = job.encrypt(&sealed, func(w io.Writer) error { return s.Write(w, view) })
	job.Registry = sealed.Bytes()
	return job, err
}
