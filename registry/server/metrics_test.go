package server

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
)

func TestMetricsOfOthersAreServed(t *testing.T) {
	others := prometheus.NewRegistry()
	leads := prometheus.NewGauge(prometheus.GaugeOpts{Name: "etcd_server_is_leader", Help: "As etcd has it."})
	others.MustRegister(leads)
	leads.Set(1)
	s, err := New(Config{Cluster: testCluster, Machine: machineA, Gather: others, Log: slog.New(slog.DiscardHandler)})
	must(t, err)
	w := httptest.NewRecorder()
	must(t, s.serveMetrics(&handler.Request{Writer: w, Request: httptest.NewRequest("GET", "/metrics", nil)}))
	for _, line := range []string{"clusterd_control 0", "clusterd_copy_revision 0", "etcd_server_is_leader 1"} {
		if !strings.Contains(w.Body.String(), "\n"+line+"\n") {
			t.Errorf("want %q among the metrics, got:\n%s", line, w.Body)
		}
	}
}

func TestMetricsSayWhenCertificatesExpire(t *testing.T) {
	r := newRig(t)
	certificates := []*registry.OperatorCertificate{{IssuedUnixMs: 2000, ExpiresUnixMs: 7000}, {IssuedUnixMs: 1000, ExpiresUnixMs: 9000}}
	r.put(registry.OperatorKey("ada"), &registry.Operator{Certificates: certificates})
	r.put(registry.OperatorKey("bob"), &registry.Operator{Certificates: certificates, RevokedUnixMs: 1500})
	r.put(registry.OperatorKey("eve"), &registry.Operator{Certificates: certificates, RevokedUnixMs: 2500})
	if _, err := r.control.Fresh(r.ctx); err != nil {
		t.Fatal(err)
	}
	viewer := r.credentials(pki.Viewer, "prometheus")
	client := http.Client{Transport: &http.Transport{TLSClientConfig: viewer.ClientTLS(), DisableKeepAlives: true}}
	answer, err := client.Get("https://" + r.tcp + "/metrics")
	must(t, err)
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	must(t, err)
	for series, want := range map[string]int64{
		`clusterd_certificate_expiry_timestamp_seconds{certificate="machine"}`:   r.server.Credentials.Certificate().NotAfter.Unix(),
		`clusterd_certificate_expiry_timestamp_seconds{certificate="authority"}`: r.authority.Certificate.NotAfter.Unix(),
		`clusterd_certificate_expiry_timestamp_seconds{certificate="client"}`:    viewer.Certificate().NotAfter.Unix(),
		`clusterd_operator_certificate_expiry_timestamp_seconds{operator="ada"}`: 9,
		`clusterd_operator_certificate_expiry_timestamp_seconds{operator="bob"}`: 7,
	} {
		if line := fmt.Sprintf("\n%s %g\n", series, float64(want)); !strings.Contains(string(body), line) {
			t.Errorf("want %q in:\n%s", line, body)
		}
	}
	if strings.Contains(string(body), `"eve"`) {
		t.Error("a revoked operator is reported")
	}
}
