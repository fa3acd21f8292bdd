package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/clusterd/clusterd/registry"
)

// Metrics implement engine.Meter. Only one that leads counts, so that the
// figures of all control machines add up. They outlive engines.
type Metrics struct {
	leader, queue, rollouts prometheus.Gauge
	decisions               prometheus.Histogram
	events                  *prometheus.CounterVec
	restarts                prometheus.Counter
}

// New makes a collector, to be registered once.
func New() *Metrics {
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
		if event != registry.EventChange && event != registry.EventFenced { // the API reports those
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

// Leading notes whether the engine leads.
func (m *Metrics) Leading(leads bool) {
	if leads {
		m.leader.Set(1)
	} else {
		m.leader.Set(0)
	}
}

// Waiting notes how much there is to do.
func (m *Metrics) Waiting(units, rollouts int) {
	m.queue.Set(float64(units))
	m.rollouts.Set(float64(rollouts))
}

// Decided notes how long a round of decisions took.
func (m *Metrics) Decided(took time.Duration) { m.decisions.Observe(took.Seconds()) }

// Restarted counts automatic restarts of units.
func (m *Metrics) Restarted(times uint64) { m.restarts.Add(float64(times)) }

// Happened counts an event.
func (m *Metrics) Happened(event string) { m.events.WithLabelValues(event).Inc() }
