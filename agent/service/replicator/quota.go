package replicator

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/volume/pool"
	"github.com/clusterd/clusterd/registry/volume/space"
)

const (
	// growthBytesPerSecond is the speed of writing with which the next measurement is planned.
	growthBytesPerSecond = 1 << 30
	// measuringShare keeps measurements to one part in so many of the time.
	measuringShare = 20
)

// quota enforces DataMax= on the writable replica, and lifts it for the replicator's own changes.
type quota struct {
	*datasetEnv
	layout
	dataset quotaTarget
	limitState
}

// limitState is how DataMax= is enforced on the writable copy. Far from the limit the replicator only
// measures; near it the kernel counts, and refuses writes. Only run changes it.
type limitState struct {
	applied     bool
	bytes       int64 // of the order
	kernelBytes int64 // the quota; 0: none
	counted     bool  // usedBytes is the kernel's figure
	usedBytes   int64
	measuredAt  uint64 // the transaction
	measureNext time.Time
	reached     bool
	failed      error
}

// tendLimit precedes the report that lets units start. Only run calls it.
func (q *quota) tendLimit(ctx context.Context) {
	q.mu.Lock()
	if !q.dataset.hasWritableReplica() {
		q.limitState = limitState{}
	}
	l := q.limitState
	o := q.dataset.appliedOrder()
	bytes := o.GetDataMaxBytes()
	ordered := q.dataset.hasWritableReplica() && o.Dataset != nil
	q.mu.Unlock()
	if l.bytes != bytes {
		l = limitState{bytes: bytes}
	}
	if !ordered || bytes == 0 && l.applied {
		return
	}
	var unmeasured error
	if bytes > 0 && !l.counted && !time.Now().Before(l.measureNext) {
		unmeasured = q.measureLive(ctx, &l)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	l.failed = errors.Join(unmeasured, q.applyLimit(&l))
	q.limitState = l
}

func (q *quota) measureLive(ctx context.Context, l *limitState) error {
	// The page cache could hide gigabytes. All writes after the sync have a later transaction than this.
	live, err := q.host.Stat(q.live())
	if err == nil {
		err = q.host.SyncFS(q.dir)
	}
	flushed, unknown := q.host.Stat(q.live())
	if err = errors.Join(err, unknown); err != nil {
		return err
	}
	began := time.Now()
	if flushed.Changed != l.measuredAt {
		found, err := q.host.Measure(ctx, q.live())
		if err != nil {
			return err
		}
		l.usedBytes, l.measuredAt = found[0].AddedBytes+found[0].MetadataBytes, live.Changed
	}
	safe := time.Duration(space.Slack(l.bytes, l.usedBytes, false)/growthBytesPerSecond) * time.Second
	l.measureNext = began.Add(max(min(safe, time.Minute), measuringShare*time.Since(began)))
	return nil
}

// applyLimit needs the lock.
func (q *quota) applyLimit(l *limitState) error {
	quota := l.bytes
	switch {
	case l.bytes == 0, space.Slack(l.bytes, l.usedBytes, l.kernelBytes > 0) > 0:
		quota = 0
	case l.applied && !l.counted && l.usedBytes >= l.bytes:
		quota = 1 // the kernel is still counting, and would let more in
	}
	if l.applied && quota == 0 && l.kernelBytes == 0 {
		return nil
	}
	used, err := q.setQuota(quota)
	if err != nil {
		return err
	}
	// Only a measurement ends the quota: if the two figures disagree, it would begin again.
	l.counted = quota > 0 && used != pool.Counting && space.Slack(l.bytes, used, true) <= 0
	if l.counted {
		l.usedBytes, l.measuredAt = used, 0
	}
	l.applied, l.kernelBytes = true, quota
	l.reached = quota > 0 && space.AtLimit(l.bytes, l.usedBytes, l.reached)
	return nil
}

func (q *quota) setQuota(bytes int64) (usedBytes int64, err error) {
	p, err := q.replicator.openPool()
	if err != nil {
		return 0, err
	}
	return p.Limit(q.live(), bytes)
}

// despiteLimit repeats the replicator's own change to the writable copy if the limit has refused it.
// A volume at its limit must still start, move and be restored. The lock is held.
func (q *quota) despiteLimit(change func() error) error {
	err := change()
	if !errors.Is(err, unix.EDQUOT) {
		return err
	}
	defer q.liftLimit()()
	return change()
}

// liftLimit and the function that it returns need the lock. Their errors show in the change that
// the limit then refuses, or in tendLimit, which sets the quota in each round.
func (q *quota) liftLimit() (restore func()) {
	if q.applied && q.kernelBytes == 0 {
		return func() {}
	}
	_, _ = q.setQuota(pool.Lifted)
	return func() {
		if q.applied {
			_, _ = q.setQuota(q.kernelBytes)
		}
	}
}
