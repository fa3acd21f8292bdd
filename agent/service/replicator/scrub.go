package replicator

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/volume/history"
)

const (
	scrubEvery = 7 * 24 * time.Hour
	scrubRetry = time.Hour
	// successorCheckMax is how long a move waits for the successor to read its copy.
	successorCheckMax = time.Second
)

// poolScrub is the last scrub of the pool, which serves all its datasets.
type poolScrub struct {
	began  time.Time
	intact bool
	err    error
}

// scrubState needs the dataset's lock, except for asked.
type scrubState struct {
	asked    slowCall[api.CopyScrub]
	busy     bool
	failed   error
	failedAt time.Time
	renewals int // a finding from before one is about deleted data

	checkedUnder *streams // as the successor
	endCheck     func()

	endVerifying func() // nil: verifyLastReplica has not begun
	verified     bool
}

// scrubWeek is when the present period began. Machines differ, so that they don't all read at once.
func scrubWeek(machine string, now time.Time) time.Time {
	offset := time.Duration(crc32.ChecksumIEEE([]byte(machine))) * time.Second % scrubEvery
	return now.Add(-offset).Truncate(scrubEvery).Add(offset)
}

// tendScrub begins the periodic scrub. Only run calls it.
func (d *dataset) tendScrub(ctx context.Context) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.order.GetPhase() != registry.DatasetPhase_DATASET_SERVING {
		d.checkAsSuccessor(false) // the last increment needs the disk
	}
	d.verifyLastReplica(ctx)
	s, now := &d.history.scrub, time.Now()
	week := scrubWeek(d.replicator.machine, now)
	switch {
	case !d.hasLive && len(d.snapshots) == 0:
		s.failed = nil
	case d.ledger.ScrubbedAt.IsZero(), d.ledger.ScrubbedAt.After(now): // a new copy, or a clock that was set back
		d.ledger.ScrubbedAt = now
		d.saveLedger()
	case s.busy, now.Sub(s.failedAt) < scrubRetry:
	case d.ledger.ScrubbedAt.Before(week), s.failed != nil:
		s.busy = true
		d.replicator.workers.Go(func() {
			d.host.Yield(d.name + " scrub")
			_, _ = d.scrub(ctx, now.Add(-scrubRetry/2)) // the report has the result
			d.mu.Lock()
			defer d.mu.Unlock()
			s.busy = false
		})
	}
}

func (d *dataset) scrubForCaller(ctx context.Context, in api.ScrubRequest) (api.CopyScrub, error) {
	found, ended, err := d.history.scrub.asked.await(ctx, d.replicator, in.ID, func(ctx context.Context) (api.CopyScrub, error) {
		return d.scrub(ctx, time.Now())
	})
	found.UnderWay = !ended
	return found, err
}

// scrub checks the pool, unless that was begun after a time, and records what is damaged in this copy.
func (d *dataset) scrub(ctx context.Context, after time.Time) (found api.CopyScrub, err error) {
	k := d.replicator
	select {
	case k.scrubbing <- struct{}{}:
		defer func() { <-k.scrubbing }()
	case <-ctx.Done():
		return found, ctx.Err()
	}
	d.mu.Lock()
	hasData, wasIntact := d.hasLive || len(d.snapshots) > 0, d.ledger.Damage == "" && len(d.ledger.Damaged) == 0
	d.mu.Unlock()
	if !hasData {
		return found, api.Conflict("it has no complete copy; see clusterctl volume problems")
	}
	if last := &k.scrubbed; !last.began.After(after) {
		last.began = time.Now()
		last.intact, last.err = d.host.Scrub(ctx, k.store.Volumes().PoolDir())
		k.log.Info("pool scrubbed", "intact", last.intact, "error", last.err)
	}
	if err = k.scrubbed.err; err == nil && !(k.scrubbed.intact && wasIntact) {
		err = errors.Join(d.verifyData(ctx), d.verifySnapshots(ctx))
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	defer hook.Signal(d.wake)
	if d.history.scrub.failed = err; err != nil {
		d.history.scrub.failedAt = time.Now()
		return found, err
	}
	d.ledger.ScrubbedAt = time.Now()
	d.ledger.version++
	d.saveLedger()
	return api.CopyScrub{Damage: d.ledger.Damage, DamagedSnapshots: slices.Clone(d.ledger.Damaged)}, nil
}

// verifyData reads the present data, and records the result.
func (d *dataset) verifyData(ctx context.Context) error {
	d.mu.Lock()
	path, renewals := d.path(d.newest()), d.history.scrub.renewals
	if d.hasLive {
		path = d.live()
	}
	unpin := d.pin(func() {}, path)
	d.mu.Unlock()
	file, err := d.host.Verify(ctx, path)
	d.mu.Lock()
	defer d.mu.Unlock()
	switch unpin(); {
	case renewals != d.history.scrub.renewals:
		return nil
	case !exists(path):
		return errors.New("the copy was moved or deleted meanwhile")
	case err != nil:
		return err
	}
	if d.ledger.Damage = ""; file != "" {
		d.ledger.Damage = fmt.Sprintf("%.200q", file)
		d.replicator.log.Warn("copy is damaged", "dataset", d.name, "file", file)
	}
	d.saveLedger()
	hook.Signal(d.wake)
	return nil
}

func (d *dataset) verifySnapshots(ctx context.Context) error {
	all, err := d.readHistory()
	for _, name := range append(history.Names(all), slices.Sorted(maps.Keys(d.readKept()))...) {
		file, failed := d.host.Verify(ctx, d.pathOf(name))
		if failed != nil && exists(d.pathOf(name)) {
			return fmt.Errorf("read snapshot %s: %w", name, failed)
		}
		d.mu.Lock()
		d.ledger.Damaged = slices.DeleteFunc(d.ledger.Damaged, func(other string) bool { return other == name })
		if file != "" {
			d.ledger.Damaged = append(d.ledger.Damaged, name)
		}
		d.mu.Unlock()
	}
	return err
}

// checkAsSuccessor reads the copy once for each move, while the units still run on the primary. It
// waits only briefly, without the lock; the reading goes on until the units stop.
func (d *dataset) checkAsSuccessor(isSuccessor bool) {
	s := &d.history.scrub
	if !isSuccessor && s.checkedUnder != nil {
		s.checkedUnder = nil
		s.endCheck()
	}
	if !isSuccessor || s.checkedUnder == d.streams || len(d.snapshots) == 0 {
		return
	}
	ctx, end := context.WithCancel(d.streams.ctx)
	s.checkedUnder, s.endCheck = d.streams, end
	d.replicator.workers.Go(func() { // not among the streams, whose end a hand-over waits for
		defer end()
		if err := d.verifyData(ctx); err != nil && ctx.Err() == nil {
			d.replicator.log.Warn("copy not checked before the move", "dataset", d.name, "error", err)
		}
	})
	d.mu.Unlock()
	defer d.mu.Lock()
	select {
	case <-ctx.Done():
	case <-time.After(successorCheckMax):
	}
}

// noteRenewed deletes a standby's former data, after a snapshot has arrived that shares none of it.
// The history is fetched again, or it would hold on to that data. The lock is held.
func (d *dataset) noteRenewed() {
	all, err := d.readHistory()
	if err = errors.Join(err, d.prune(nil)); err != nil {
		d.replicator.log.Warn("old snapshots not deleted", "dataset", d.name, "error", err)
	}
	if d.ledger.Damage != "" {
		d.replicator.log.Info("damaged copy replaced", "dataset", d.name)
	}
	d.history.scrub.renewals++
	d.checkAsSuccessor(false)
	d.ledger.Damage, d.ledger.Unshared = "", history.Names(all)
	d.saveLedger()
	hook.Signal(d.wake)
}

// reportScrub needs the lock.
func (d *dataset) reportScrub(r *registry.DatasetReplica) {
	r.Damage, r.DamagedSnapshots = d.ledger.Damage, slices.Sorted(slices.Values(d.ledger.Damaged))
	r.Unverified = d.hasLive && len(d.order.GetStandbys()) > 0 && !d.history.scrub.verified
	if err := d.history.scrub.failed; err != nil {
		r.ScrubProblem = err.Error()
	}
}
