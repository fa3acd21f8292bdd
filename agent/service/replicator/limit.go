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
func (d *dataset) tendLimit(ctx context.Context) {
	d.mu.Lock()
	if !d.hasLive {
		d.limit = limitState{}
	}
	l, bytes, ordered := d.limit, d.order.GetDataMaxBytes(), d.hasLive && d.order.Dataset != nil
	d.mu.Unlock()
	if l.bytes != bytes {
		l = limitState{bytes: bytes}
	}
	if !ordered || bytes == 0 && l.applied {
		return
	}
	var unmeasured error
	if bytes > 0 && !l.counted && !time.Now().Before(l.measureNext) {
		unmeasured = d.measureLive(ctx, &l)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	l.failed = errors.Join(unmeasured, d.applyLimit(&l))
	d.limit = l
}

func (d *dataset) measureLive(ctx context.Context, l *limitState) error {
	// The page cache could hide gigabytes. All writes after the sync have a later transaction than this.
	live, err := d.host.Stat(d.live())
	if err == nil {
		err = d.host.SyncFS(d.dir)
	}
	flushed, unknown := d.host.Stat(d.live())
	if err = errors.Join(err, unknown); err != nil {
		return err
	}
	began := time.Now()
	if flushed.Changed != l.measuredAt {
		found, err := d.host.Measure(ctx, d.live())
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
func (d *dataset) applyLimit(l *limitState) error {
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
	used, err := d.setQuota(quota)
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

func (d *dataset) setQuota(bytes int64) (usedBytes int64, err error) {
	p, err := d.replicator.openPool()
	if err != nil {
		return 0, err
	}
	return p.Limit(d.live(), bytes)
}

// despiteLimit repeats the replicator's own change to the writable copy if the limit has refused it.
// A volume at its limit must still start, move and be restored. The lock is held.
func (d *dataset) despiteLimit(change func() error) error {
	err := change()
	if !errors.Is(err, unix.EDQUOT) {
		return err
	}
	defer d.liftLimit()()
	return change()
}

// liftLimit and the function that it returns need the lock. Their errors show in the change that
// the limit then refuses, or in tendLimit, which sets the quota in each round.
func (d *dataset) liftLimit() (restore func()) {
	if d.limit.applied && d.limit.kernelBytes == 0 {
		return func() {}
	}
	_, _ = d.setQuota(pool.Lifted)
	return func() {
		if d.limit.applied {
			_, _ = d.setQuota(d.limit.kernelBytes)
		}
	}
}
