package monitoring

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// monitoring has the files that a user copies.
const monitoring = "registry/server/prometheus"

// prometheus is a real one, in the network of a lab.
type prometheus struct {
	*cluster.Cluster
	client *http.Client
}

const prometheusAt = "127.0.0.1:9090"

// promtool runs the program that checks Prometheus' files.
func promtool(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command(filepath.Join(cluster.Bin, "prometheus", "promtool"),
		args...).CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// startPrometheus runs one by the example's files, with a viewer's certificate, and with
// less patience.
func startPrometheus(c *cluster.Cluster, t *testing.T) *prometheus {
	t.Helper()
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	there := "/root/" + filepath.Base(t.Name()) + time.Now().Format("150405")
	c.Must("m1", "sh", "-c", "mkdir "+there+" && cd "+there+" && clusterd operator prometheus --role viewer")
	for _, name := range []string{"prometheus.crt", "prometheus.key", "prometheus-ca.crt"} {
		write(name, c.Must("m1", "cat", there+"/"+name))
	}
	config := strings.Replace(example(c, "prometheus.yml"), "#- {job_name", "- {job_name", 1)
	for i := range 3 {
		config = strings.Replace(config, fmt.Sprintf("10.0.0.%d:", i+1), fmt.Sprintf("10.77.0.1%d:", i+1), 1)
	}
	write("prometheus.yml", strings.Replace(config, "scrape_interval: 15s", "scrape_interval: 500ms\n  evaluation_interval: 500ms", 1))
	write("clusterd.rules.yml", regexp.MustCompile(`for: \d+m`).ReplaceAllString(example(c, "clusterd.rules.yml"),
		"for: 1s"))
	promtool(t, "check", "config", filepath.Join(dir, "prometheus.yml"))

	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("nsenter", "--net="+c.Lab.Netns(), filepath.Join(cluster.Bin, "prometheus", "prometheus"),
		"--config.file="+filepath.Join(dir, "prometheus.yml"), "--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+prometheusAt)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		log.Close()
		if t.Failed() {
			text, _ := os.ReadFile(log.Name())
			t.Logf("Prometheus said:\n%s", text)
		}
	})
	return &prometheus{c, &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(ctx context.Context, _, address string) (net.Conn, error) { return c.Lab.Dial(ctx, address) },
	}}}
}

func example(c *cluster.Cluster, name string) string {
	c.Helper()
	text, err := os.ReadFile(filepath.Join(monitoring, name))
	if err != nil {
		c.Fatal(err)
	}
	return string(text)
}

// ask calls Prometheus' own API.
func (p *prometheus) ask(path string, query url.Values, into any) error {
	answer, err := p.client.Get("http://" + prometheusAt + "/api/v1/" + path + "?" + query.Encode())
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", path, answer.Status)
	}
	return json.NewDecoder(answer.Body).Decode(&struct{ Data any }{into})
}

// alerts are those that fire.
func (p *prometheus) alerts() string {
	var all struct {
		Alerts []struct {
			State       string
			Labels      map[string]string
			Annotations map[string]string
		}
	}
	if err := p.ask("alerts", nil, &all); err != nil {
		return err.Error()
	}
	var out []string
	for _, a := range all.Alerts {
		if a.State == "firing" {
			out = append(out, a.Labels["alertname"]+": "+a.Annotations["summary"])
		}
	}
	slices.Sort(out)
	return strings.Join(out, "\n")
}

// expressions are all that the alerts and the dashboard ask for.
func (p *prometheus) expressions() []string {
	var all []string
	for _, m := range regexp.MustCompile(`(?m)^\s*expr: (.*)$`).FindAllStringSubmatch(example(p.Cluster,
		"clusterd.rules.yml"), -1) {
		all = append(all, m[1])
	}
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal([]byte(example(p.Cluster, "grafana.json")), &dashboard); err != nil {
		p.Fatalf("the dashboard: %v", err)
	}
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			all = append(all, target.Expr)
		}
	}
	return all
}

// TestPrometheusWatchesAsAViewer: the example's alerts and dashboard ask for what there
// is, and an alert fires when a unit fails.
func TestPrometheusWatchesAsAViewer(t *testing.T) {
	needs.Built(t, filepath.Join(cluster.Bin, "prometheus"), "bin/prometheus")
	c := cluster.Borrow(t)
	promtool(t, "test", "rules", filepath.Join(monitoring, "clusterd.rules.test.yml"))
	c.Destroyed("watched.service")
	p := startPrometheus(c, t)
	// An API call that fails is counted, too.
	if said := c.Must("m1", "curl", "-s", "--unix-socket", "/run/clusterd/clusterd.sock", "http://c/clusterd/v1/units/watched.service"); !strings.Contains(said, "no-such-unit") {
		t.Errorf("a unit that nobody submitted: %s", said)
	}
	series := regexp.MustCompile(`(?:clusterd|etcd|process)_\w+(?:\{[^}]*\})?|\bup\b`)
	expressions := p.expressions()
	if len(expressions) < 20 {
		t.Fatalf("only %d expressions found", len(expressions))
	}
	for _, e := range expressions {
		for _, s := range series.FindAllString(e, -1) {
			if strings.HasPrefix(s, "clusterd_ingress_") {
				continue // this cluster has no ingress; the proxy's tests check its names
			}
			if strings.HasPrefix(s, "clusterd_volume_backup_") {
				continue // nor backups; TestVolumeComesBackFromItsBackup checks the name
			}
			if strings.HasPrefix(s, "clusterd_volume_confirm_") {
				continue // nor confirmed writes; see TestWritesPauseWithoutAStandby
			}
			if strings.HasPrefix(s, "clusterd_unit_state") {
				continue // it exists when a unit has failed, below
			}
			c.Eventually(s+" exists", cluster.Soon, func() (string, bool) {
				var found struct{ Result []any }
				err := p.ask("query", url.Values{"query": {s}}, &found)
				return fmt.Sprintf("%d series, %v", len(found.Result), err), err == nil && len(found.Result) > 0
			})
		}
		if err := p.ask("query", url.Values{"query": {e}}, new(any)); err != nil {
			t.Errorf("%s: %v", e, err)
		}
	}
	c.Eventually("no alert about a cluster that is well", cluster.Soon, func() (string, bool) {
		seen := p.alerts()
		return seen, !strings.Contains(seen, "ClusterdDown") && !strings.Contains(seen, "NobodyDecides")
	})
	c.Try("start", c.File("watched.service", "[Service]\nExecStart=/bin/false\n"))
	c.Eventually("an alert fires", cluster.Soon, func() (string, bool) {
		seen := p.alerts()
		return seen, strings.Contains(seen, "UnitsFailed: Units that have failed: ") && strings.Contains(seen, "UnitFailed: watched.service has failed on m")
	})
	c.Ctl("operator", "revoke", "prometheus")
	c.Eventually("Prometheus has lost its rights, and says so", cluster.Soon, func() (string, bool) {
		seen := p.alerts()
		return seen, strings.Contains(seen, "ClusterdDown")
	})
}
