package agent

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
)

type countingReporter struct {
	hook.Nop
	again atomic.Int64
}

func (r *countingReporter) Recheck() { r.again.Add(1) }

func TestHooksReportAgainAfterAWriteMayHaveComeLate(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		store, reporter := newHookStore(w.store), &countingReporter{}
		go store.repairLateWrites(t.Context(), hook.List{reporter})
		write := func(what string, want int64) {
			_, err := store.Commit(t.Context(), nil, []registry.Op{{Key: registry.TunnelKey(me), Value: []byte(what)}})
			time.Sleep(time.Minute)
			if got := reporter.again.Swap(0); got != want {
				t.Errorf("after %s (%v), the hook reported %d more times, want %d", what, err, got, want)
			}
		}
		write("the start", 1)
		write("an answered write", 0)
		w.store.Cut()
		write("an unanswered write", 1)
	})
}
