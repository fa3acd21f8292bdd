package manual

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/network/firewall"
)

// TestPortsAreThoseOfTheTable keeps the pages equal to the table from which the profiles are made.
func TestPortsAreThoseOfTheTable(t *testing.T) {
	services := firewall.Services()
	table := "|---|---|---|"
	for _, s := range services {
		for _, p := range s.Ports {
			table += fmt.Sprintf("\n| `%s` | %s | %s |", s.Name, p, p.Use)
		}
	}
	for want, topic := range map[string]string{
		table: "ports",
		"    " + firewall.UFWCommand(services...):                            "firewalls",
		"    " + firewall.FirewalldCommand(services...):                      "firewalls",
		"    " + strings.Join(firewall.NftablesRules(services...), "\n    "): "firewalls",
	} {
		if !strings.Contains(page(topic), "\n"+want+"\n\n") {
			t.Errorf("%s lacks:\n%s", Path(topic), want)
		}
	}
}
