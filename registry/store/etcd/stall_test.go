package etcd

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyAMemberWithoutProgressIsStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hangs atomic.Bool
		var index, step atomic.Uint64
		w := stallWatch{applied: func() uint64 { return index.Add(step.Load()) }}
		w.read = func(ctx context.Context) error {
			if hangs.Load() {
				<-ctx.Done()
			}
			return ctx.Err()
		}
		go w.run(t.Context())
		for _, phase := range []struct {
			name    string
			hangs   bool
			step    uint64
			lasts   time.Duration
			stalled bool
		}{
			{"idle", false, 0, time.Minute, false},
			{"a short hang", true, 0, 7 * time.Second, false},
			{"a long hang", true, 0, 5 * time.Second, true},
			{"recovered", false, 0, 5 * time.Second, false},
			{"only slow", true, 1, time.Minute, false},
		} {
			hangs.Store(phase.hangs)
			step.Store(phase.step)
			<-time.After(phase.lasts)
			if w.isStalled() != phase.stalled {
				t.Errorf("%s: stalled is %t", phase.name, w.isStalled())
			}
		}
	})
}
