package manual

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/network/firewall"
)

// TestPortsAreThoseOfTheTable keeps the pages equal to the table from which the profiles are made.
func TestPortsAreThoseOfTheTable(t *testing.T) {
	page, security := read(t, "pages/firewalls.md"), read(t, "pages/security.md")
	services := firewall.Services()
	table := "|---|---|---|"
	for _, s := range services {
		for _, p := range s.Ports {
			table += fmt.Sprintf("\n| `%s` | %s | %s |", s.Name, p, p.Use)
			if !strings.Contains(security, " "+p.String()) {
				t.Errorf("security.md lacks the port %s", p)
			}
		}
	}
	for _, want := range []string{
		table,
		"    " + firewall.UFWCommand(services...),
		"    " + firewall.FirewalldCommand(services...),
		"    " + strings.Join(firewall.NftablesRules(services...), "\n    "),
	} {
		if !strings.Contains(page, "\n"+want+"\n\n") {
			t.Errorf("firewalls.md lacks:\n%s", want)
		}
	}
}
