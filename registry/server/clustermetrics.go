package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/clusterd/clusterd/registry/status"
)

// clusterMetrics reports how many units and machines there are, by state. Every
// control machine reports the same; other machines report nothing.
type clusterMetrics struct {
	server                                        *Server
	units, unhealthy, pending, machines, cordoned *prometheus.Desc
}

func newClusterMetrics(s *Server) *clusterMetrics {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help+" Each control machine tells of the whole cluster.", labels, nil)
	}
	return &clusterMetrics{
		server:    s,
		units:     desc("clusterd_units", "Units on machines, by systemd's ACTIVE state; unknown: the machine says nothing of it.", "state"),
		unhealthy: desc("clusterd_units_unhealthy", "Units on machines whose own check says that they are unhealthy."),
		pending:   desc("clusterd_units_pending", "Units that are not where they should be, by the rule that keeps most machines from them.", "rule"),
		machines:  desc("clusterd_machines", "Machines, by the STATE of clusterctl list-machines.", "state"),
		cordoned:  desc("clusterd_machines_cordoned", "Machines that take no more units, drained ones included."),
	}
}

func (m *clusterMetrics) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.units, m.unhealthy, m.pending, m.machines, m.cordoned} {
		to <- d
	}
}

func (m *clusterMetrics) Collect(to chan<- prometheus.Metric) {
	c := m.server.control.Load()
	if c == nil || c.Copy.Revision() == 0 {
		return
	}
	counts := c.tally.Count(c.Cached)
	gauge := func(d *prometheus.Desc, n int, labels ...string) {
		to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(n), labels...)
	}
	for _, state := range status.UnitStates() {
		gauge(m.units, counts.Units[state], state)
	}
	for _, state := range status.MachineStates() {
		gauge(m.machines, counts.Machines[state], state)
	}
	gauge(m.pending, counts.Pending[status.HeldRule], status.HeldRule)
	for rule, n := range counts.Pending {
		if rule != status.HeldRule {
			gauge(m.pending, n, rule)
		}
	}
	gauge(m.unhealthy, counts.Unhealthy)
	gauge(m.cordoned, counts.Cordoned)
}
