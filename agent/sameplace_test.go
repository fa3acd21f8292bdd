package agent

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/nat"
)

func TestACloneBehindNATIsInAnotherPlace(t *testing.T) {
	// A text has the machine's address, those of its links, and behind NAT its private side.
	record := func(text string) *registry.Machine {
		addresses, inside, _ := strings.Cut(text, " | ")
		words := strings.Fields(addresses)
		return &registry.Machine{Address: words[0], Addresses: words[1:], Facts: map[string]string{nat.Fact: inside}}
	}
	const original = "203.0.113.5 10.0.0.2/24 172.18.0.1/16 | 10.0.0.2 card1"
	for _, row := range []struct {
		name, was, is string
		same          bool
	}{
		{"a reboot", "10.0.0.2 10.0.0.2/24", "10.0.0.2 10.0.0.2/24", true},
		{"a wider network", "10.0.0.2 10.0.0.2/24", "10.0.0.2 10.0.0.2/16", true},
		{"a clone", "10.0.0.2 10.0.0.2/24", "10.0.0.3 10.0.0.3/24", false},
		{"a reboot on a VPN, with a new lease from DHCP", "100.64.0.2 10.0.0.2/24", "100.64.0.2 10.0.0.3/24", true},
		{"a reboot behind NAT", original, "203.0.113.5 10.0.0.2/24 | 10.0.0.2 card1", true},
		{"a clone behind NAT", original, "203.0.113.5 10.0.0.3/24 | 10.0.0.3 card2", false},
		{"a clone with the same bridge", original, "203.0.113.5 10.0.0.3/24 172.18.0.1/16 | 10.0.0.3 card1", false},
		{"a clone with the same private address", original, "203.0.113.5 10.0.0.2/24 | 10.0.0.2 card2", false},
		{"a clone with a public address of its own", original, "203.0.113.6 10.0.0.2/24 | 10.0.0.2 card1", false},
		{"a clone announces what the original has on a link", "203.0.113.5 203.0.113.5/24 172.18.0.1/16", original, false},
		{"the record lists no addresses", "100.64.0.2", "100.64.0.2 10.0.0.2/24", true},
	} {
		if got := isSamePlace(record(row.was), record(row.is)); got != row.same {
			t.Errorf("%s: got %t", row.name, got)
		}
	}
}
