package server

import (
	"crypto/x509"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

type metrics struct {
	requests *prometheus.CounterVec
	problems *prometheus.CounterVec
}

func newMetrics(s *Server) (*metrics, error) {
	m := &metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "clusterd_api_requests_total", Help: "Calls of the API.",
		}, []string{"method", "path"}),
		problems: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "clusterd_api_problems_total", Help: "Calls of the API answered with an error, by HTTP status.",
		}, []string{"status"}),
	}
	ofControl := func(name, help string, value func(*binding) float64) prometheus.GaugeFunc {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 {
			if c := s.control.Load(); c != nil {
				return value(c)
			}
			return 0
		})
	}
	control := ofControl("clusterd_control", "1 on a control machine.", func(*binding) float64 { return 1 })
	revision := ofControl("clusterd_copy_revision", "The cluster store's revision up to which this machine's copy is complete; 0 without one.",
		func(c *binding) float64 { return float64(c.Cache.Revision()) })
	age := ofControl("clusterd_copy_age_seconds", "How long ago the cluster store last confirmed this machine's copy; 0 without one.",
		func(c *binding) float64 { return c.Cache.Age().Seconds() })
	collectors := []prometheus.Collector{
		m.requests, m.problems, control, revision, age, newClusterMetrics(s), newBackupMetrics(s), newConfirmMetrics(s),
	}
	for _, c := range collectors {
		if err := s.Metrics.Register(c); err != nil {
			return nil, err
		}
	}
	return m, nil
}

func (s *Server) serveMetrics(r *handler.Request) error {
	expiry := prometheus.NewRegistry()
	if err := expiry.Register(expiryMetrics{s, r.Caller.Cert}); err != nil {
		return err
	}
	all := prometheus.Gatherers{s.Metrics, expiry, proxyMetrics(r.Context(), s.Ingress.Proxy)}
	if s.Gather != nil {
		all = append(all, s.Gather)
	}
	promhttp.HandlerFor(all, promhttp.HandlerOpts{}).ServeHTTP(r.Writer, r.Request)
	return nil
}

// clusterMetrics reports how many units and machines there are, by state. Every
// control machine reports the same; other machines report nothing.
type clusterMetrics struct {
	server                                        *Server
	units, unhealthy, pending, machines, cordoned *prometheus.Desc
}

func newClusterMetrics(s *Server) *clusterMetrics {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help+" Each control machine reports the whole cluster.", labels, nil)
	}
	return &clusterMetrics{
		server:    s,
		units:     desc("clusterd_units", "Units on machines, by systemd's ACTIVE state; unknown: the machine doesn't report the unit.", "state"),
		unhealthy: desc("clusterd_units_unhealthy", "Units on machines whose health check fails."),
		pending:   desc("clusterd_units_pending", "Units that are not where they should be, by the rule that excludes the most machines.", "rule"),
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
	if c == nil || c.Cache.Revision() == 0 {
		return
	}
	counts := c.tally.Count(c.Cached)
	gauge := func(d *prometheus.Desc, n int, labels ...string) {
		to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(n), labels...)
	}
	for _, state := range unitstatus.UnitStates() {
		gauge(m.units, counts.Units[state], state)
	}
	for _, state := range unitstatus.MachineStates() {
		gauge(m.machines, counts.Machines[state], state)
	}
	gauge(m.pending, counts.Pending[unitstatus.HeldRule], unitstatus.HeldRule)
	for rule, n := range counts.Pending {
		if rule != unitstatus.HeldRule {
			gauge(m.pending, n, rule)
		}
	}
	gauge(m.unhealthy, counts.Unhealthy)
	gauge(m.cordoned, counts.Cordoned)
}

// expiryMetrics reports when certificates expire, for one scrape.
type expiryMetrics struct {
	server *Server
	client *x509.Certificate // with which the scrape is made; nil on the unix socket
}

// Describe describes nothing: which certificates there are depends on the machine's role.
func (expiryMetrics) Describe(chan<- *prometheus.Desc) {}

func (m expiryMetrics) Collect(to chan<- prometheus.Metric) {
	own := prometheus.NewDesc("clusterd_certificate_expiry_timestamp_seconds",
		"When a certificate expires: this machine's, its etcd member's, the cluster CA's, or the requesting client's.", []string{"certificate"}, nil)
	for name, cert := range m.certificates() {
		if cert != nil {
			to <- prometheus.MustNewConstMetric(own, prometheus.GaugeValue, float64(cert.NotAfter.Unix()), name)
		}
	}
	c := m.server.control.Load()
	if c == nil {
		return
	}
	people := prometheus.NewDesc("clusterd_operator_certificate_expiry_timestamp_seconds",
		"When the last certificate of an operator expires, revoked ones left out. Each control machine reports the whole cluster.", []string{"operator"}, nil)
	for rec := range c.Cache.View().Range(registry.Prefix(registry.OperatorsPrefix)) {
		record, err := registry.Decode[registry.Operator](rec)
		if end := lastExpiryUnixMs(record); err == nil && end != 0 {
			to <- prometheus.MustNewConstMetric(people, prometheus.GaugeValue, float64(end/1000), strings.TrimPrefix(rec.Key, registry.OperatorsPrefix))
		}
	}
}

// certificates are those that this machine knows first hand, by label. Some may be nil.
func (m expiryMetrics) certificates() map[string]*x509.Certificate {
	all := map[string]*x509.Certificate{"client": m.client}
	if own := m.server.Credentials; own != nil {
		all["machine"], all["authority"] = own.Certificate(), own.Authority()
	}
	if dir := m.server.Keep; dir.Path != "" && dir.Has(pki.PeerKey) {
		all["etcd-peer"], _ = dir.Certificate(pki.PeerCertificate) // its renewal logs what is wrong with the file
	}
	return all
}

// lastExpiryUnixMs is when a person's access ends; 0 if all certificates are revoked.
func lastExpiryUnixMs(record *registry.Operator) int64 {
	var last int64
	for _, cert := range record.GetCertificates() {
		if !record.IsRevoked(cert) {
			last = max(last, cert.GetExpiresUnixMs())
		}
	}
	return last
}
