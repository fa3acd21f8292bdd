package monitoring

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// TestDoctor finds nothing bad in a lab, and then the port that a firewall closes to one
// machine.
func TestDoctor(t *testing.T) {
	c := cluster.Borrow(t)
	well := c.Try("doctor", "--all", "--no-legend")
	seen := strings.Join(strings.Fields(well.Stdout), " ")
	for _, m := range c.Running() {
		for _, want := range []string{" good systemd ", " good network ", " good firewall ", " good certificate ", " good clock beside this one "} {
			if !strings.Contains(seen, m+want) {
				t.Errorf("%s has no line %q", m, want)
			}
		}
	}
	if t.Failed() || well.Code != 0 {
		t.Fatalf("in a cluster that is well: %v", well)
	}

	from := strings.TrimSpace(c.Must("m3", "hostname", "-I"))
	from, _, _ = strings.Cut(from, " ")
	c.Must("m2", "nft", "add table inet doctor; add chain inet doctor in { type filter hook input priority 0; }; add rule inet doctor in ip saddr "+from+" tcp dport 7422 drop")
	defer c.Must("m2", "nft", "delete table inet doctor")
	sick := c.Try("doctor", "m3", "--fields", "grade,is")
	if sick.Code != 1 || !strings.Contains(sick.Stdout, "\nbad    ") || !strings.Contains(sick.Stdout, ":7422 doesn't answer: i/o timeout") {
		t.Errorf("with a port closed to m3: %v", sick)
	}
}
