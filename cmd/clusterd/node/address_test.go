package node

import (
	"strings"
	"testing"
)

func TestNoMachineChangesItsVersionOfIPAlone(t *testing.T) {
	for _, test := range []struct {
		name, was, knows, to string
		alone                bool
	}{
		{"the same version", "10.0.0.4", "10.0.0.1:7424", "10.0.0.9", false},
		{"all others have IPv4", "10.0.0.4", "10.0.0.1:7424 10.0.0.4:7424", "fd00::4", true},
		{"one has gone ahead", "10.0.0.4", "10.0.0.1:7424 [fd00::2]:7424", "fd00::4", false},
		{"all others have IPv6", "fd00::4", "[fd00::1]:7424", "10.0.0.4", true},
		{"there is no other", "10.0.0.4", "10.0.0.4:7424", "fd00::4", false},
	} {
		id := Identity{Address: test.was, Gossip: strings.Fields(test.knows)}
		if got := id.aloneAt(test.to); got != test.alone {
			t.Errorf("%s: alone is %v", test.name, got)
		}
	}
}
