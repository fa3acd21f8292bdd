package main

import (
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/network/overlay"
)

func TestFirewallsOpenThePortsInUse(t *testing.T) {
	c := config.Defaults()
	want := fmt.Sprintf("[%d/tcp %d/tcp %d/tcp %d/tcp %[4]d/udp %d/udp %d/tcp %d/tcp]",
		c.APIPort, c.GatePort, c.PeerPort, c.GossipPort, overlay.Port, registry.CopiesPort, ingress.BackendsPort)
	if got := fmt.Sprint(firewall.Cluster().Ports); got != want {
		t.Errorf("the table has %s, and machines listen on %s", got, want)
	}
}
