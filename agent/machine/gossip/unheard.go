package gossip

import (
	"math"
	"net"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/clusterd/clusterd/registry"
)

// listenFor is how long a silent machine that was given up is still pinged: for as long as its
// silence can hasten the verdict on it.
func (g *Gossip) listenFor() time.Duration { return max(15*time.Second, 3*g.config.Silence) }

// Unheard is since when a Dead machine has been silent at least. It is zero for any other, for
// one that left or has answered since, and on a machine that announces no [Control].
func (g *Gossip) Unheard(m registry.MachineID) time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	if h := g.states[m]; h != nil && !h.alive && h.answered.Before(h.unheard) {
		return h.unheard
	}
	return time.Time{}
}

// noteSilence is called, with the lock, when a machine is given up. memberlist needs a probe for
// that, and a suspicion that others confirm; so the silence is at least that old.
func (g *Gossip) noteSilence(n *memberlist.Node, h *heard) {
	if g.own == nil || h.suspected.IsZero() { // it may have said good-bye just now
		h.unheard, h.answered = time.Time{}, time.Time{}
		return
	}
	scale := max(1, math.Log10(float64(len(g.addresses))))
	h.unheard = time.Now().Add(-probeEvery - time.Duration(scale*float64(suspectedFor)))
	go g.listen(registry.MachineID(n.Name), &net.UDPAddr{IP: n.Addr, Port: int(n.Port)}, h.unheard)
}

// listen notes the answers of a machine that was given up, until it is a member again. memberlist
// doesn't probe the dead, and would take seconds to learn that a partition is over.
func (g *Gossip) listen(m registry.MachineID, at net.Addr, since time.Time) {
	told := Unknown
	for last := since; time.Since(last) < g.listenFor(); {
		select {
		case <-g.dials.ended:
			return
		case <-time.After(probeTimeout):
		}
		_, err := g.list.Ping(string(m), at)
		g.mu.Lock()
		h := g.states[m]
		over := h.alive || !h.unheard.Equal(since)
		if err == nil && !over {
			last = time.Now()
			h.answered = last
		}
		g.mu.Unlock()
		if over {
			return
		}
		if state := g.State(m); state != told {
			told = state
			g.config.Changed(m)
		}
	}
}
