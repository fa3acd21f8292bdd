package gossip

import (
	"encoding/json"
	"maps"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/clusterd/clusterd/registry"
)

// Control is what a control machine announces about itself. With it machines find control
// machines that they don't know yet, as after the cluster was restored elsewhere. It is
// only a hint: its certificate says which machine it is.
type Control struct {
	Epoch  uint64 `json:"epoch"` // of the registry that it serves
	Gate   string `json:"gate"`  // host:port, like the others
	API    string `json:"api"`
	Gossip string `json:"gossip"`
}

// Announce tells the others that this is a control machine; nil: that it is not one.
func (g *Gossip) Announce(c *Control) {
	g.mu.Lock()
	same := c == nil && g.own == nil || c != nil && g.own != nil && *c == *g.own
	g.own = c
	g.mu.Unlock()
	if same || g.Moved() {
		return
	}
	if err := g.list.UpdateNode(time.Second); err != nil {
		g.config.Log.Debug("control machine role not announced by gossip", "error", err)
	}
}

// Controls are the control machines that gossip knows; none for a nil Gossip.
func (g *Gossip) Controls() map[registry.MachineID]Control {
	if g == nil {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return maps.Clone(g.others)
}

// told is what a machine announces about itself: which boot it is in, and everything else
// only if it is a control machine.
type told struct {
	*Control
	Boot string `json:"boot,omitempty"`
}

// Boot is the id of the boot that a machine is in, empty if that isn't known: what an
// earlier boot told the registry is over.
func (g *Gossip) Boot(m registry.MachineID) string {
	if m == g.config.Name {
		return g.config.Boot
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.boots[m]
}

// meta is what the others should learn about this machine.
func (g *Gossip) meta(limit int) []byte {
	g.mu.Lock()
	defer g.mu.Unlock()
	text, err := json.Marshal(told{g.own, g.config.Boot})
	if err != nil || len(text) > limit {
		return nil
	}
	return text
}

// learn records what another machine announces about itself.
func (g *Gossip) learn(n *memberlist.Node, alive bool) {
	m := registry.MachineID(n.Name)
	var t told
	err := json.Unmarshal(n.Meta, &t)
	g.mu.Lock()
	defer g.mu.Unlock()
	if alive {
		g.addresses[m] = n.Address()
	} else {
		delete(g.addresses, m)
	}
	if m == g.config.Name {
		return
	}
	if !alive || err != nil || t.Boot == "" {
		delete(g.boots, m)
	} else {
		g.boots[m] = t.Boot
	}
	if !alive || err != nil || t.Control == nil || t.Gate == "" {
		delete(g.others, m)
		return
	}
	g.others[m] = *t.Control
}
