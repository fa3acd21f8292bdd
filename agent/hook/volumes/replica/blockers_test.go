package replica

import (
	"context"
	"slices"
	"testing"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

type restartLog struct {
	hook.Supervisor
	units []unit.Name
}

func (l *restartLog) Restart(_ context.Context, u unit.Name, _ string) { l.units = append(l.units, u) }

func TestWaitingUnitRestartsTheServicesThatShareItsVolume(t *testing.T) {
	html := []string{"html"}
	for name, tt := range map[string]struct {
		order *registry.Dataset
		want  []unit.Name
	}{
		"it goes into the pool":    {&registry.Dataset{Primary: "m1", Volumes: html}, []unit.Name{"cron.service"}},
		"another machine holds it": {&registry.Dataset{Primary: "m2", Volumes: html}, nil},
		"it is no longer wanted":   {&registry.Dataset{Primary: "m1", Volumes: html, Unwanted: true}, nil},
	} {
		var restarted restartLog
		h := New(hook.Env{Machine: "m1", Units: &restarted}, "", "", &store.Dir{}, nil)
		h.orders["html"] = tt.order
		h.users["cron.service"] = demand{unit: "cron.service", volumes: html}
		h.users["job.service"] = demand{unit: "job.service", volumes: html, runsOnce: true}
		h.reports = replica.Reports{"html": {Blockers: []string{"", "cron.service", "job.service", "local.service"}}}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if h.await(ctx, demand{unit: "web.service", volumes: html, copies: true}) == nil {
			t.Errorf("%s: the unit does not wait", name)
		}
		if !slices.Equal(restarted.units, tt.want) {
			t.Errorf("%s: %v are restarted, want %v", name, restarted.units, tt.want)
		}
		if stops := h.Needs(hook.Unit{Name: "cron.service"}).StopsFirst; stops != (tt.want != nil) {
			t.Errorf("%s: StopsFirst is %v", name, stops)
		}
	}
}
