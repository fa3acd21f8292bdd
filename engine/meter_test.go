package engine

import (
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/clusterd/clusterd/engine/metrics"
	"github.com/clusterd/clusterd/registry"
)

// figures are the metrics that aren't 0, in words.
func figures(t *testing.T, m Meter) string {
	t.Helper()
	all := prometheus.NewRegistry()
	all.MustRegister(m.(*metrics.Metrics))
	families, err := all.Gather()
	must(t, err)
	var out []string
	for _, f := range families {
		for _, one := range f.GetMetric() {
			name := strings.TrimPrefix(f.GetName(), "clusterd_")
			for _, l := range one.GetLabel() {
				name = l.GetValue()
			}
			if one.GetGauge().GetValue()+one.GetCounter().GetValue() > 0 {
				out = append(out, name)
			}
			if n := one.GetCounter().GetValue(); n > 1 {
				out[len(out)-1] += "*" + strings.TrimSuffix(slog.Float64Value(n).String(), ".0")
			}
		}
	}
	return strings.Join(out, " ")
}

func TestMetricsCountWhatTheLeaderDoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "machine m1\nmachine m2\nunit a.service launched\nunit b.service launched")
		w.log = slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{Level: slog.LevelError})) // and counts all the same
		e := w.run(w.store, "m1", nil)
		w.settles("m1/a.service launched, m2/b.service launched")
		if got, want := figures(t, e.config.Metrics), "engine_leader leader placed*2 started*2"; got != want {
			t.Errorf("after a start: %q, want %q", got, want)
		}
		w.say("observed m1 a.service active restarts=3")
		w.say("observed m1 a.service active restarts=4")
		w.settles("m1/a.service launched, m2/b.service launched")
		if got, want := figures(t, e.config.Metrics), "engine_leader leader placed*2 restarted started*2 unit_restarts_total*4"; got != want {
			t.Errorf("after restarts: %q, want %q", got, want)
		}
		e.stop()
		if got := figures(t, e.config.Metrics); strings.Contains(got, "engine_leader") {
			t.Errorf("after its end: %q", got)
		}
	})
}

func TestRestartsBetween(t *testing.T) {
	for _, c := range []struct {
		name     string
		was, now *registry.Observed
		want     uint64
	}{
		{"first report", nil, &registry.Observed{Restarts: 2}, 2},
		{"one more", &registry.Observed{Restarts: 2}, &registry.Observed{Restarts: 3}, 1},
		{"started by hand since", &registry.Observed{Restarts: 7}, &registry.Observed{Restarts: 1}, 1},
		{"another boot", &registry.Observed{Restarts: 1, Incarnation: "1"}, &registry.Observed{Restarts: 2, Incarnation: "2"}, 2},
	} {
		if got := restartsBetween(c.was, c.now); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}
