package replicator

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// diskTick is the unit in which a hang is measured. Ticks are counted, so the time in which the
// machine was paused is not taken for a hang.
const diskTick = time.Second

var errDiskHangs = errors.New("the primary's disk takes no writes")

// diskWatch notices that the pool's disk hangs. The datasets' workers are then stuck with their
// locks, and the journal may be on the same disk, so it neither takes those locks nor logs.
type diskWatch struct {
	stillTicks atomic.Int64 // for which a probe has waited without any progress of the disk
}

// hungFor returns 0 until a hang is long enough to be reported.
func (w *diskWatch) hungFor() time.Duration {
	still := time.Duration(w.stillTicks.Load()) * diskTick
	if still < registry.StallReportAfter {
		return 0
	}
	return still
}

// watchDisk runs once the pool is open.
func (k *replicator) watchDisk(ctx context.Context) {
	probe := k.host.NewProbe(k.store.Volumes().PoolDir())
	var completed uint64
	hasProgressed := func() bool {
		before := completed
		now, known := probe.Completed()
		completed = now
		return !known || now != before
	}
	for backoff.Sleep(ctx, untilRound()) {
		if !k.replicates() {
			continue
		}
		k.host.Yield(host.DiskWatch)
		k.timeProbe(ctx, probe.AwaitThaw, func() bool { return false })
		if !hasProgressed() { // a flush would only add to the work of a disk that is in use
			k.timeProbe(ctx, probe.Flush, hasProgressed)
		}
	}
}

func (k *replicator) replicates() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, d := range k.datasets {
		if o := d.next.Load(); o.GetCopies() > 1 || len(o.GetStandbys()) > 0 {
			return true
		}
	}
	return false
}

// timeProbe counts the ticks for which a probe blocks while the disk makes no progress.
func (k *replicator) timeProbe(ctx context.Context, probe func(), hasProgressed func() bool) {
	returned := make(chan struct{})
	k.workers.Go(func() {
		probe()
		close(returned)
	})
	for {
		select {
		case <-ctx.Done():
			return
		case <-returned:
			k.setStillTicks(0)
			return
		case <-time.After(diskTick):
		}
		k.host.Yield(host.DiskWatch)
		if hasProgressed() {
			k.setStillTicks(0)
		} else {
			k.setStillTicks(k.diskWatch.stillTicks.Load() + 1)
		}
	}
}

func (k *replicator) setStillTicks(ticks int64) {
	hung := k.diskWatch.hungFor() > 0
	k.diskWatch.stillTicks.Store(ticks)
	if hangs := k.diskWatch.hungFor() > 0; hangs != hung {
		hook.Signal(k.changed)
	}
}

// hungReports returns each dataset's last report, if it has made one, with the stall. The lock is held.
func (k *replicator) hungReports() replica.Reports {
	reports := replica.Reports{}
	for name := range k.datasets {
		report := k.reports[name]
		r, err := registry.Decode[registry.DatasetReplica](registry.Record{Value: report.Record})
		if err != nil {
			r = &registry.DatasetReplica{}
		}
		r.Stall = &registry.Stall{Cause: registry.StallCause_STALL_DISK}
		report.Record = registry.Encode(r)
		reports[name] = report
	}
	return reports
}
