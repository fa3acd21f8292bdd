package engine

import (
	"context"
	"log/slog"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/clusterd/clusterd/registry"
)

// Metrics are what an engine tells Prometheus. Only one that leads counts, so that the
// figures of all control machines add up. They outlive engines.
type Metrics struct {
	leader, queue, rollouts prometheus.Gauge
	decisions               prometheus.Histogram
	events                  *prometheus.CounterVec
	restarts                prometheus.Counter
}

// NewMetrics makes a collector, to be registered once.
func NewMetrics() *Metrics {
	gauge := func(name, help string) prometheus.Gauge {
		return prometheus.NewGauge(prometheus.GaugeOpts{Name: name, Help: help})
	}
	m := &Metrics{
		leader:   gauge("clusterd_engine_leader", "1 on the machine that decides for the cluster."),
		queue:    gauge("clusterd_engine_queue", "Units that wait for a decision; 0 where the engine doesn't lead."),
		rollouts: gauge("clusterd_engine_rollouts", "Units and templates whose new version is not everywhere yet; 0 where the engine doesn't lead."),
		decisions: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "clusterd_engine_decision_seconds", Help: "Time taken to decide about changed units and to store the decisions.",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 8), // up to 16 s
		}),
		events: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "clusterd_events_total", Help: "Events of units and machines, by their names in clusterctl events.",
		}, []string{"event"}),
		restarts: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "clusterd_unit_restarts_total", Help: "How often units were restarted automatically.",
		}),
	}
	for _, event := range registry.Events() {
		if event != registry.EventChange { // the API reports those
			m.events.WithLabelValues(event)
		}
	}
	return m
}

func (m *Metrics) all() []prometheus.Collector {
	return []prometheus.Collector{m.leader, m.queue, m.rollouts, m.decisions, m.events, m.restarts}
}

// Describe implements prometheus.Collector.
func (m *Metrics) Describe(to chan<- *prometheus.Desc) {
	for _, c := range m.all() {
		c.Describe(to)
	}
}

// Collect implements prometheus.Collector.
func (m *Metrics) Collect(to chan<- prometheus.Metric) {
	for _, c := range m.all() {
		c.Collect(to)
	}
}

func (m *Metrics) waiting(units, rollouts int) {
	m.queue.Set(float64(units))
	m.rollouts.Set(float64(rollouts))
}

// counted counts the events among an engine's log entries, whether they are kept or not:
// so the figures are those of clusterctl events.
type counted struct {
	slog.Handler
	metrics *Metrics
}

func (c counted) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo || c.Handler.Enabled(ctx, level)
}

func (c counted) Handle(ctx context.Context, r slog.Record) error {
	r.Attrs(func(a slog.Attr) bool {
		if a.Key == registry.EventKey && slices.Contains(registry.Events(), a.Value.String()) {
			c.metrics.events.WithLabelValues(a.Value.String()).Inc()
		}
		return a.Key != registry.EventKey
	})
	if !c.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return c.Handler.Handle(ctx, r)
}

func (c counted) WithAttrs(attrs []slog.Attr) slog.Handler {
	return counted{c.Handler.WithAttrs(attrs), c.metrics}
}

func (c counted) WithGroup(name string) slog.Handler {
	return counted{c.Handler.WithGroup(name), c.metrics}
}
