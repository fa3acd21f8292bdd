package gossip

import (
	"math"
	"net"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/clusterd/clusterd/registry"
)

// listenFor is how long a machine that was given up is still pinged: for as long as its silence
// can hasten the verdict on it, which is less than three leases unless they are very short.
func (g *Gossip) listenFor() time.Duration { return max(15*time.Second, 3*g.config.Lease) }

// Unheard is since when a Dead machine has been silent at least. It is zero for any other, for
// one that left or has answered since, and on a machine that announces no [Control].
func (g *Gossip) Unheard(m registry.MachineID) time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	if h := g.states[m]; h != nil && !h.alive {
		return h.unheard
	}
	return time.Time{}
}

// noteSilence is called, with the lock, when a machine is given up. memberlist needs a probe for
// that, and a suspicion that others confirm; so the silence is at least that old.
func (g *Gossip) noteSilence(n *memberlist.Node, h *heard) {
	if h.unheard = (time.Time{}); g.own == nil || h.suspected.IsZero() { // it may have said good-bye just now
		return
	}
	scale := max(1, math.Log10(float64(len(g.addresses))))
	h.unheard = time.Now().Add(-probeEvery - time.Duration(scale*float64(suspectedFor)))
	go g.listen(registry.MachineID(n.Name), &net.UDPAddr{IP: n.Addr, Port: int(n.Port)}, h.unheard)
}

// listen ends a machine's silence at its first answer. memberlist doesn't probe the dead, and
// would take seconds to learn that a partition is over.
func (g *Gossip) listen(m registry.MachineID, at net.Addr, since time.Time) {
	for time.Since(since) < g.listenFor() {
		select {
		case <-g.dials.ended:
			return
		case <-time.After(probeTimeout):
		}
		if !g.Unheard(m).Equal(since) {
			return
		}
		if _, err := g.list.Ping(string(m), at); err == nil {
			g.mu.Lock()
			defer g.mu.Unlock()
			g.states[m].unheard = time.Time{}
			return
		}
	}
}
