package server

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/unit"
)

// wantMetrics waits until the metrics with this prefix are as given, ignoring those that are 0.
func (r *rig) wantMetrics(prefix, want string) {
	r.t.Helper()
	got := ""
	for range 500 {
		if got = r.metricsOf(prefix); got == want {
			return
		}
		select { // the copy follows the registry, a little later
		case <-r.cache.Changed():
		case <-time.After(10 * time.Millisecond):
		}
	}
	r.t.Errorf("metrics %s…, got:\n%swant:\n%s", prefix, got, want)
}

func (r *rig) metricsOf(prefix string) string {
	r.t.Helper()
	w := httptest.NewRecorder()
	must(r.t, r.server.serveMetrics(&handler.Request{Writer: w, Request: httptest.NewRequest("GET", "/metrics", nil)}))
	var out strings.Builder
	for line := range strings.Lines(w.Body.String()) {
		if strings.HasPrefix(line, prefix) && !strings.HasSuffix(line, " 0\n") {
			out.WriteString(line)
		}
	}
	return out.String()
}

func TestMetricsCountUnitsAndMachines(t *testing.T) {
	r := newRig(t)
	r.machine(machineB, "beta", "10.0.0.2:7421")
	r.alive(machineB)
	r.put(registry.SettingsKey(machineB), &registry.Settings{Cordon: true})
	for _, name := range []unit.Name{"web@a.service", "web@b.service", "web@c.service"} {
		r.assign(machineA, name, registry.Target_LAUNCHED)
	}
	r.observe(machineA, "web@a.service", "active", "running")
	r.observe(machineA, "web@b.service", "failed", "failed")
	r.assign(machineB, "db.service", registry.Target_LAUNCHED)
	r.observe(machineB, "db.service", "active", "running")
	r.put(registry.PendingKey("lost.service"), &registry.Pending{Text: "no machine fits", Refusals: []*registry.Refusal{
		{Rule: "cordon", Machines: []string{string(machineB)}}, {Rule: "metadata", Machines: []string{string(machineA)}, Others: 3},
	}})
	r.put(registry.PendingKey("held.service"), &registry.Pending{Text: "too many machines are missing"})
	r.wantMetrics("clusterd_machines", `clusterd_machines{state="alive"} 2
clusterd_machines_cordoned 1
`)
	r.wantMetrics("clusterd_units", `clusterd_units{state="active"} 2
clusterd_units{state="failed"} 1
clusterd_units{state="unknown"} 1
clusterd_units_pending{rule="held"} 1
clusterd_units_pending{rule="metadata"} 1
`)

	// One unit recovers, and the other machine dies: nothing that it said counts.
	r.observe(machineA, "web@b.service", "active", "running")
	r.write(registry.Op{Delete: registry.Single(registry.AliveKey(machineB))})
	r.wantMetrics("clusterd_machines{", "clusterd_machines{state=\"alive\"} 1\nclusterd_machines{state=\"silent\"} 1\n")
	r.clock.move(time.Hour)
	r.wantMetrics("clusterd_machines{", "clusterd_machines{state=\"alive\"} 1\nclusterd_machines{state=\"dead\"} 1\n")
	r.wantMetrics("clusterd_units", `clusterd_units{state="active"} 2
clusterd_units{state="unknown"} 2
clusterd_units_pending{rule="held"} 1
clusterd_units_pending{rule="metadata"} 1
`)
}
