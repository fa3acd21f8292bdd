package controlplane

import (
	"bufio"
	"context"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// Metrics reads a machine's metrics; those with labels are left out.
func Metrics(c *cluster.Cluster, machine string) map[string]float64 {
	c.Helper()
	client := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, "unix", c.Lab.Socket(machine))
		},
	}}
	answer, err := client.Get("http://" + machine + "/metrics")
	if err != nil {
		c.Fatalf("metrics of %s: %v", machine, err)
	}
	defer answer.Body.Close()
	values := map[string]float64{}
	for lines := bufio.NewScanner(answer.Body); lines.Scan(); {
		name, text, _ := strings.Cut(lines.Text(), " ")
		if value, err := strconv.ParseFloat(text, 64); err == nil {
			values[name] = value
		}
	}
	if len(values) == 0 {
		c.Fatalf("metrics of %s: %s, and none can be read", machine, answer.Status)
	}
	return values
}
