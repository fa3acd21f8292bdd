package agent

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func TestAFailingCheckDoesNotEndAMigration(t *testing.T) {
	const withData = "v1\nStateDirectory=db"
	const withImageData = "v2"
	const waits = "starting: refused"
	const fails = "unhealthy: refused"
	for _, tt := range []struct {
		name, text, before string
		listens            bool
		want               string
	}{
		{"migrating", withData, "starting", false, waits},
		{"with only its image's volume", withImageData, "starting", false, waits},
		{"without data", "v1", "starting", false, fails},
		{"listening", withData, "starting", true, fails},
		{"healthy before", withData, "healthy", false, fails},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				watchers := make(chan func(unit.Name, Health), 1)
				w.checks = func(_ context.Context, changed func(unit.Name, Health)) { watchers <- changed }
				var listens atomic.Bool
				listens.Store(tt.listens)
				w.program = func(unit.Name) Program {
					return Program{Listens: listens.Load(), HasImageData: tt.text == withImageData}
				}
				w.assign(web, tt.text, registry.Target_LAUNCHED, 1)
				w.start()
				defer func() { _ = w.stop() }()
				w.settle()
				changed := <-watchers
				changed(web, Health{Status: tt.before})
				changed(web, Health{Status: "unhealthy", Why: "refused"})
				time.Sleep(hook.MigrationMax - time.Minute) // the bubble's clock
				w.want("after nine minutes", w.health(web), tt.want)
				listens.Store(true)
				time.Sleep(30 * time.Second)
				w.want("between its listening and the next check", w.health(web), tt.want)
				time.Sleep(time.Minute)
				w.want("after ten minutes", w.health(web), fails)
			})
		})
	}
}
