package agent

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/storetest"
)

func TestAuditFindsAStopThatTheWatchLost(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var loses atomic.Bool
		a := w.agent()
		a.Store = storetest.Lossy{Store: a.Store, Loses: func(registry.Event) bool { return loses.Load() }}
		defer runAgent(t, a)()
		w.assign(web, "v1", registry.Target_LAUNCHED, 1)
		w.settle()
		w.manager.took()

		loses.Store(true)
		w.assign(web, "v1", registry.Target_LOADED, 2)
		w.settle()
		w.want("before the audit", w.manager.took(), "")
		time.Sleep(2 * registry.AuditTime)
		w.want("after the audit", w.manager.took(), "stop web.service")
	})
}
