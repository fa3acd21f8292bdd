package registry

import (
	"testing"

	"github.com/clusterd/clusterd/unit"
)

func TestGrant_Covers(t *testing.T) {
	g := &Grant{Ports: []*PortRange{{First: 81, Last: 90, Protocol: "tcp"}, {First: 80, Last: 80, Protocol: "tcp"}, {First: 92, Last: 65535, Protocol: "tcp"}}}
	for port, want := range map[unit.Port]bool{
		{Protocol: "tcp", Number: 80}:                       true,
		{Protocol: "tcp", Number: 80, Last: 90}:             true,
		{Protocol: "tcp", Number: 85, Address: "127.0.0.1"}: true,
		{Protocol: "tcp", Number: 65535, Last: 65535}:       true,
		{Protocol: "udp", Number: 80, Last: 80}:             false,
		{Protocol: "tcp", Number: 79, Last: 80}:             false,
		{Protocol: "tcp", Number: 90, Last: 92}:             false,
		{Protocol: "tcp"}:                                   false,
	} {
		if got := g.Covers(port); got != want {
			t.Errorf("%v: covered is %v, want %v", port, got, want)
		}
	}
	if (*Grant)(nil).Covers(unit.Port{Protocol: "tcp", Number: 80}) {
		t.Error("a set without a grant has a port")
	}
}
