package replicator

import (
	"time"

	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/registry"
)

// flushCheckEvery is how often the primary looks whether a remount has taken flushoncommit away.
const flushCheckEvery = time.Minute

// flushState says whether snapshots have the data of renamed files. The dataset's lock guards it.
type flushState struct {
	failed    error
	checkedAt time.Time
}

// ensure must precede the primary's first snapshot. A failure is only reported: a copy with that
// risk is better than none.
func (f *flushState) ensure(p host.Pool) {
	if time.Since(f.checkedAt) < flushCheckEvery {
		return
	}
	f.failed = p.FlushOnCommit()
	f.checkedAt = time.Now()
}

// reportFlush needs the lock.
func (d *dataset) reportFlush(r *registry.DatasetReplica) {
	if !d.serves {
		return
	}
	if p, err := d.replicator.openPool(); err == nil {
		d.flushing.ensure(p)
	}
	if d.flushing.failed != nil {
		r.FlushProblem = d.flushing.failed.Error()
	}
}
