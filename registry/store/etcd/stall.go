package etcd

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	stallProbeEvery = 3 * time.Second
	// stallProbeMax is below etcd's own timeout for a read.
	stallProbeMax = 4 * time.Second
	// stallProbes must time out in a row. A single one also does if this process was paused.
	stallProbes = 2
)

// stallWatch finds a member whose disk hangs. Such a member still names its leader, and passes
// keep-alives on, while its watches deliver nothing. Its machine, and those at its gate, would count
// as alive and never hear of an order. A stalled member therefore acts like one that is cut off.
type stallWatch struct {
	read    func(context.Context) error // a linearizable read
	applied func() uint64               // the index of the last applied entry; it rises on a member that is only slow

	timeouts atomic.Int64
}

func (w *stallWatch) isStalled() bool { return w != nil && w.timeouts.Load() >= stallProbes }

// run logs nothing, because the journal may be on the same disk.
func (w *stallWatch) run(ctx context.Context) {
	for ctx.Err() == nil {
		if w.timesOut(ctx) {
			w.timeouts.Add(1)
			continue
		}
		w.timeouts.Store(0)
		backoff.Sleep(ctx, stallProbeEvery)
	}
}

func (w *stallWatch) timesOut(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, stallProbeMax)
	defer cancel()
	before := w.applied()
	return errors.Is(w.read(ctx), context.DeadlineExceeded) && w.applied() == before
}

// readWithLeader is the read of a stallWatch. A member without a leader is known to be cut off, and
// with fewer than three members, the others have no majority to turn to.
func (m *Member) readWithLeader(ctx context.Context) error {
	server := m.etcd.Server
	if server.Lead() == 0 || len(server.Cluster().Members()) < 3 {
		return nil
	}
	if _, err := m.conn.Client.Get(ctx, "stall"); err == nil || server.Lead() == 0 {
		return nil
	}
	return ctx.Err()
}
