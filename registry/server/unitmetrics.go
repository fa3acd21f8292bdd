package server

import (
	"iter"
	"os"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
)

// serveUnitMetrics answers with series for each unit: CPU and memory of this machine's units, and
// on a control machine the states of all. Only the registry knows of a unit that could not be
// started, or whose machine is dead.
func serveUnitMetrics(s *Server, r *handler.Request) error {
	var here api.Usage
	var err error
	if s.Executor != nil {
		if here, err = s.Executor.Usage(r.Context()); err != nil {
			return err
		}
	}
	if here.Hostname, err = os.Hostname(); err != nil {
		return err
	}
	here.Machine = s.Machine
	metrics := unitMetrics{here: here, units: slices.Values([]api.Unit{})}
	if c := s.control.Load(); c != nil && c.Cache.Revision() != 0 {
		p := c.Cached()
		if err := r.AwaitTurn(len(p.UnitRecords.Known()), 0); err != nil { // Prometheus's library holds all series at once
			return err
		}
		metrics.units = unitstatus.Of(p).List(nil)
	}
	all := prometheus.NewRegistry()
	if err := all.Register(metrics); err != nil {
		return err
	}
	promhttp.HandlerFor(all, promhttp.HandlerOpts{}).ServeHTTP(r.Writer, r.Request)
	return nil
}

// unitMetrics are those of one scrape.
type unitMetrics struct {
	here  api.Usage
	units iter.Seq[api.Unit]
}

// Describe describes nothing: which metrics there are depends on the machine's role.
func (unitMetrics) Describe(chan<- *prometheus.Desc) {}

func (m unitMetrics) Collect(to chan<- prometheus.Metric) {
	desc := func(name, help string, more ...string) *prometheus.Desc { // two machines may have one host name
		return prometheus.NewDesc("clusterd_unit_"+name, help, append([]string{"unit", "machine", "machine_id"}, more...), nil)
	}
	cpu := desc("cpu_seconds_total", "CPU time of a unit on this machine since its start.")
	memory := desc("memory_bytes", "Memory of a unit on this machine, with its page cache.")
	for _, u := range m.here.Units {
		labels := []string{string(u.Unit), m.here.Hostname, string(m.here.Machine)}
		to <- prometheus.MustNewConstMetric(cpu, prometheus.CounterValue, u.CPU.Seconds(), labels...)
		to <- prometheus.MustNewConstMetric(memory, prometheus.GaugeValue, float64(u.Memory), labels...)
	}
	const whole = " Each control machine reports the whole cluster."
	state := desc("state", "1 for the state of a unit, as clusterd_units counts it, or pending."+whole, "state")
	unhealthy := desc("unhealthy", "1 if the health check of a unit fails."+whole)
	restarts := desc("automatic_restarts_total", "How often systemd restarted a unit since it was started."+whole)
	for u := range m.units {
		if u.Pending != nil {
			to <- prometheus.MustNewConstMetric(state, prometheus.GaugeValue, 1, string(u.Name), "", "", "pending")
		}
		for _, s := range u.States {
			labels := []string{string(u.Name), s.Hostname, string(s.Machine)}
			to <- prometheus.MustNewConstMetric(state, prometheus.GaugeValue, 1, append(labels, unitstatus.CountedState(s))...)
			to <- prometheus.MustNewConstMetric(restarts, prometheus.CounterValue, float64(s.Restarts), labels...)
			if s.Health != "" {
				to <- prometheus.MustNewConstMetric(unhealthy, prometheus.GaugeValue, map[bool]float64{true: 1}[s.Health == "unhealthy"], labels...)
			}
		}
	}
}
