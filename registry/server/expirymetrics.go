package server

import (
	"crypto/x509"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
)

// expiryMetrics reports when certificates expire, for one scrape.
type expiryMetrics struct {
	server *Server
	client *x509.Certificate // with which the scrape is made; nil on the unix socket
}

// Describe describes nothing: which certificates there are depends on the machine's role.
func (expiryMetrics) Describe(chan<- *prometheus.Desc) {}

func (m expiryMetrics) Collect(to chan<- prometheus.Metric) {
	own := prometheus.NewDesc("clusterd_certificate_expiry_timestamp_seconds",
		"When a certificate expires: this machine's, its etcd member's, the cluster authority's, or the client's that asks.", []string{"certificate"}, nil)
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
		"When the last certificate of an operator expires, revoked ones left out. Each control machine tells of the whole cluster.", []string{"operator"}, nil)
	for rec := range c.Copy.View().Range(registry.Prefix(registry.OperatorsPrefix)) {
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
		if cert.GetIssuedUnixMs() > record.GetRevokedUnixMs() {
			last = max(last, cert.GetExpiresUnixMs())
		}
	}
	return last
}
