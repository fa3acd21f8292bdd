package functional

import (
	"strings"
	"testing"
)

// TestDoctor finds nothing bad in a lab, and then the port that a firewall closes to one
// machine.
func TestDoctor(t *testing.T) {
	c := clusterPool.cluster(t)
	well := c.try("doctor", "--all", "--no-legend")
	seen := strings.Join(strings.Fields(well.stdout), " ")
	for _, m := range c.running() {
		for _, want := range []string{" good systemd ", " good network ", " good firewall ", " good certificate ", " good clock beside this one "} {
			if !strings.Contains(seen, m+want) {
				t.Errorf("%s has no line %q", m, want)
			}
		}
	}
	if t.Failed() || well.code != 0 {
		t.Fatalf("in a cluster that is well: %v", well)
	}

	from := strings.TrimSpace(c.must("m3", "hostname", "-I"))
	from, _, _ = strings.Cut(from, " ")
	c.must("m2", "nft", "add table inet doctor; add chain inet doctor in { type filter hook input priority 0; }; add rule inet doctor in ip saddr "+from+" tcp dport 7422 drop")
	defer c.must("m2", "nft", "delete table inet doctor")
	sick := c.try("doctor", "m3", "--fields", "grade,is")
	if sick.code != 1 || !strings.Contains(sick.stdout, "\nbad    ") || !strings.Contains(sick.stdout, ":7422 doesn't answer: i/o timeout") {
		t.Errorf("with a port closed to m3: %v", sick)
	}
}
