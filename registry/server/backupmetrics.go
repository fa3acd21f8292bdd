package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
)

// backupMetrics reports the backups of volumes. Every control machine reports the same.
type backupMetrics struct {
	server        *Server
	failing, last *prometheus.Desc
}

func newBackupMetrics(s *Server) *backupMetrics {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(name, help+" Each control machine reports the whole cluster.", []string{"volume"}, nil)
	}
	return &backupMetrics{
		server:  s,
		failing: desc("clusterd_volume_backup_failing", "1 if the last backup of a volume failed, or one is overdue."),
		last:    desc("clusterd_volume_backup_timestamp_seconds", "When the last complete backup of a volume began."),
	}
}

func (m *backupMetrics) Describe(to chan<- *prometheus.Desc) {
	to <- m.failing
	to <- m.last
}

func (m *backupMetrics) Collect(to chan<- prometheus.Metric) {
	c := m.server.control.Load()
	if c == nil || c.Cache.Revision() == 0 {
		return
	}
	p := c.Cached()
	for volume, d := range status.Datasets(p.View) {
		b, asked := volumestatus.BackupsOf(p).State(d)
		if !asked {
			continue
		}
		failing := 0.0
		if b.Problem != "" {
			failing = 1
		}
		to <- prometheus.MustNewConstMetric(m.failing, prometheus.GaugeValue, failing, volume)
		if last := volumestatus.BackupsOf(p).LastBackupOf(d, volume, b); !last.IsZero() {
			to <- prometheus.MustNewConstMetric(m.last, prometheus.GaugeValue, float64(last.Unix()), volume)
		}
	}
}
