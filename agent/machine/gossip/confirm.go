package gossip

import (
	"net"
	"net/netip"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// Confirm says whether a machine has answered a ping since a moment, which must have passed. If not,
// it sends one, and does not wait for the answer. State may be Alive for seconds after a failure.
func (g *Gossip) Confirm(m registry.MachineID, since time.Time) bool {
	if m == g.config.Name {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	h := g.states[m]
	if h == nil {
		return false
	}
	if !h.confirmed.Before(since) {
		return true
	}
	if at, err := netip.ParseAddrPort(g.addresses[m]); err == nil && !h.pinged {
		h.pinged = true
		go g.ping(m, net.UDPAddrFromAddrPort(at), since) // it ends within probeTimeout
	}
	return false
}

func (g *Gossip) ping(m registry.MachineID, at net.Addr, since time.Time) {
	_, err := g.list.Ping(string(m), at)
	g.mu.Lock()
	defer g.mu.Unlock()
	h := g.states[m]
	h.pinged = false
	if err == nil {
		h.confirmed = since
	}
}
