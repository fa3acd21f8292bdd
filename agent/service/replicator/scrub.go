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

// scrubber finds damage in a replica: each week, on request, and before the cluster comes to rely on
// this replica alone.
type scrubber struct {
	*datasetEnv
	layout
	dataset      *dataset
	historyStore *historyStore

	// The dataset's lock guards the rest, except for asked.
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
func (s *scrubber) tendScrub(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.dataset.order.GetPhase() != registry.DatasetPhase_DATASET_SERVING {
		s.checkAsSuccessor(false) // the last increment needs the disk
	}
	s.verifyLastReplica(ctx)
	now := time.Now()
	week := scrubWeek(s.replicator.machine, now)
	switch {
	case !s.dataset.hasData():
		s.failed = nil
	// The replica is new, or the clock was set back.
	case s.historyStore.ledger.ScrubbedAt.IsZero(), s.historyStore.ledger.ScrubbedAt.After(now):
		s.historyStore.ledger.ScrubbedAt = now
		s.historyStore.saveLedger()
	case s.busy, now.Sub(s.failedAt) < scrubRetry:
	case s.historyStore.ledger.ScrubbedAt.Before(week), s.failed != nil:
		s.busy = true
		s.replicator.workers.Go(func() {
			s.host.Yield(s.name + " scrub")
			_, _ = s.scrub(ctx, now.Add(-scrubRetry/2)) // the report has the result
			s.mu.Lock()
			defer s.mu.Unlock()
			s.busy = false
		})
	}
}

func (s *scrubber) scrubForCaller(ctx context.Context, in api.ScrubRequest) (api.CopyScrub, error) {
	found, ended, err := s.asked.await(ctx, s.replicator, in.ID, func(ctx context.Context) (api.CopyScrub, error) {
		return s.scrub(ctx, time.Now())
	})
	found.UnderWay = !ended
	return found, err
}

// scrub checks the pool, unless that was begun after a time, and records what is damaged in this copy.
func (s *scrubber) scrub(ctx context.Context, after time.Time) (found api.CopyScrub, err error) {
	k := s.replicator
	select {
	case k.scrubbing <- struct{}{}:
		defer func() { <-k.scrubbing }()
	case <-ctx.Done():
		return found, ctx.Err()
	}
	s.mu.Lock()
	hasData := s.dataset.hasData()
	wasIntact := s.historyStore.ledger.Damage == "" && len(s.historyStore.ledger.Damaged) == 0
	s.mu.Unlock()
	if !hasData {
		return found, api.Conflict("it has no complete copy; see clusterctl volume problems")
	}
	if last := &k.scrubbed; !last.began.After(after) {
		last.began = time.Now()
		last.intact, last.err = s.host.Scrub(ctx, k.store.Volumes().PoolDir())
		k.log.Info("pool scrubbed", "intact", last.intact, "error", last.err)
	}
	if err = k.scrubbed.err; err == nil && !(k.scrubbed.intact && wasIntact) {
		err = errors.Join(s.verifyData(ctx), s.verifySnapshots(ctx))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	defer hook.Signal(s.wake)
	s.failed = err
	if err != nil {
		s.failedAt = time.Now()
		return found, err
	}
	s.historyStore.ledger.ScrubbedAt = time.Now()
	s.historyStore.ledger.version++
	s.historyStore.saveLedger()
	return api.CopyScrub{Damage: s.historyStore.ledger.Damage,
		DamagedSnapshots: slices.Clone(s.historyStore.ledger.Damaged)}, nil
}

// verifyData reads the present data, and records the result.
func (s *scrubber) verifyData(ctx context.Context) error {
	s.mu.Lock()
	path := s.path(s.dataset.newest())
	renewals := s.renewals
	if s.dataset.hasLive {
		path = s.live()
	}
	unpin := s.historyStore.pin(func() {}, path)
	s.mu.Unlock()
	file, err := s.host.Verify(ctx, path)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch unpin(); {
	case renewals != s.renewals:
		return nil
	case !exists(path):
		return errors.New("the copy was moved or deleted meanwhile")
	case err != nil:
		return err
	}
	s.historyStore.ledger.Damage = ""
	if file != "" {
		s.historyStore.ledger.Damage = fmt.Sprintf("%.200q", file)
		s.replicator.log.Warn("copy is damaged", "dataset", s.name, "file", file)
	}
	s.historyStore.saveLedger()
	hook.Signal(s.wake)
	return nil
}

func (s *scrubber) verifySnapshots(ctx context.Context) error {
	all, err := s.readHistory()
	for _, name := range append(history.Names(all), slices.Sorted(maps.Keys(s.readKept()))...) {
		file, failed := s.host.Verify(ctx, s.pathOf(name))
		if failed != nil && exists(s.pathOf(name)) {
			return fmt.Errorf("read snapshot %s: %w", name, failed)
		}
		s.mu.Lock()
		s.historyStore.ledger.Damaged = slices.DeleteFunc(s.historyStore.ledger.Damaged, func(other string) bool {
			return other == name
		})
		if file != "" {
			s.historyStore.ledger.Damaged = append(s.historyStore.ledger.Damaged, name)
		}
		s.mu.Unlock()
	}
	return err
}

// checkAsSuccessor reads the copy once for each move, while the units still run on the primary. It
// waits only briefly, without the lock; the reading goes on until the units stop.
func (s *scrubber) checkAsSuccessor(isSuccessor bool) {
	if !isSuccessor && s.checkedUnder != nil {
		s.checkedUnder = nil
		s.endCheck()
	}
	if !isSuccessor || s.checkedUnder == s.dataset.streams || len(s.dataset.snapshots) == 0 {
		return
	}
	ctx, end := context.WithCancel(s.dataset.streams.ctx)
	s.checkedUnder = s.dataset.streams
	s.endCheck = end
	s.replicator.workers.Go(func() { // not among the streams, whose end a hand-over waits for
		defer end()
		if err := s.verifyData(ctx); err != nil && ctx.Err() == nil {
			s.replicator.log.Warn("copy not checked before the move", "dataset", s.name, "error", err)
		}
	})
	s.mu.Unlock()
	defer s.mu.Lock()
	select {
	case <-ctx.Done():
	case <-time.After(successorCheckMax):
	}
}

// noteRenewed deletes a standby's former data, after a snapshot has arrived that shares none of it.
// The history is fetched again, or it would hold on to that data. The lock is held.
func (s *scrubber) noteRenewed() {
	all, err := s.readHistory()
	if err = errors.Join(err, s.dataset.prune(nil)); err != nil {
		s.replicator.log.Warn("old snapshots not deleted", "dataset", s.name, "error", err)
	}
	if s.historyStore.ledger.Damage != "" {
		s.replicator.log.Info("damaged copy replaced", "dataset", s.name)
	}
	s.renewals++
	s.checkAsSuccessor(false)
	s.historyStore.ledger.Damage = ""
	s.historyStore.ledger.Unshared = history.Names(all)
	s.historyStore.saveLedger()
	hook.Signal(s.wake)
}

// reportScrub needs the lock.
func (s *scrubber) reportScrub(r *registry.DatasetReplica) {
	r.Damage = s.historyStore.ledger.Damage
	r.DamagedSnapshots = slices.Sorted(slices.Values(s.historyStore.ledger.Damaged))
	r.Unverified = s.dataset.hasLive && len(s.dataset.order.GetStandbys()) > 0 && !s.verified
	if err := s.failed; err != nil {
		r.ScrubProblem = err.Error()
	}
}
