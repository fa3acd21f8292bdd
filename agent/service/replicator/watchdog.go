package replicator

import (
	"context"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// feedEvery is well below the service's WatchdogSec=, and a multiple of roundEvery, so that feeding
// wakes the process no more often.
const feedEvery = 2 * roundEvery

// feedWatchdog shows systemd that the process runs, and that the lock which all requests need is free.
// It does not depend on the disk: a restart cures no hung disk, and would end the reports about it.
func (k *replicator) feedWatchdog(ctx context.Context) {
	for backoff.Sleep(ctx, time.Until(time.Now().Truncate(feedEvery).Add(feedEvery))) {
		_ = k.problem()                                        // it takes the lock
		_, _ = daemon.SdNotify(false, daemon.SdNotifyWatchdog) // systemd acts if the messages stay away
	}
}
