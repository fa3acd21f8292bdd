package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
)

// confirmMetrics reports the volumes for which answers wait. Every control machine reports the same.
type confirmMetrics struct {
	server                *Server
	alone, lapses, paused *prometheus.Desc
}

func newConfirmMetrics(s *Server) *confirmMetrics {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(name, help+" Each control machine reports the whole cluster.", []string{"volume"}, nil)
	}
	return &confirmMetrics{
		server: s,
		alone:  desc("clusterd_volume_confirm_alone", "1 while confirm=replicated goes on without a standby."),
		lapses: desc("clusterd_volume_confirm_lapses_total", "How often confirm=replicated has gone on without a standby."),
		paused: desc("clusterd_volume_confirm_paused", "1 while the routes that wait for the volume take no writes."),
	}
}

func (m *confirmMetrics) Describe(to chan<- *prometheus.Desc) {
	to <- m.alone
	to <- m.lapses
	to <- m.paused
}

func (m *confirmMetrics) Collect(to chan<- prometheus.Metric) {
	c := m.server.control.Load()
	if c == nil || c.Cache.Revision() == 0 {
		return
	}
	p := c.Cached()
	for volume, d := range status.Datasets(p.View) {
		if len(d.ConfirmsFor) == 0 {
			continue
		}
		var alone, paused float64
		if d.LapseUnixMs != 0 {
			alone = 1
		}
		if volumestatus.ConfirmationsOf(p).PauseOf(d).Why != "" || d.ConfirmsAlways && d.InElection() {
			paused = 1
		}
		to <- prometheus.MustNewConstMetric(m.alone, prometheus.GaugeValue, alone, volume)
		to <- prometheus.MustNewConstMetric(m.lapses, prometheus.CounterValue, float64(d.Lapses), volume)
		to <- prometheus.MustNewConstMetric(m.paused, prometheus.GaugeValue, paused, volume)
	}
}
