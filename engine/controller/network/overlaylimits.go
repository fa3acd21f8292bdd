package network

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// overlayLimits tells placement which machines can have an overlay network, from the network's
// records and from what machines say in theirs.
// A machine keeps a refusal there for as long as its cause lasts.
type overlayLimits struct {
	*state.State

	refused map[registry.MachineID][]unit.Network
	changed map[unit.Network]bool // their members are to be decided again
}

func newOverlayLimits(s *state.State) *overlayLimits {
	return &overlayLimits{
		State:   s,
		refused: map[registry.MachineID][]unit.Network{}, changed: map[unit.Network]bool{},
	}
}

// applyNetwork takes a record below networks/. One that can't be read leaves things as they were.
func (ol *overlayLimits) applyNetwork(rest string, e registry.Event) {
	network, id, name, ok := registry.CutNetworkKey(strings.Clone(rest))
	if !ok || name != "" {
		return
	}
	n := ol.Cluster.Network(network)
	if id != "" {
		if n.MachineSubnets == nil {
			n.MachineSubnets = map[registry.MachineID]bool{}
		}
		state.SetMember(n.MachineSubnets, id, !e.Deleted)
		if n.Full != "" {
			ol.changed[network] = true
		}
	} else if rec := state.ReadEvent[registry.Network](ol.Records, e); rec != nil || e.Deleted {
		if rec.GetProblem() != n.Problem || rec.GetFull() != n.Full || rec.Lacks() != n.Lacks {
			ol.changed[network] = true
		}
		n.Problem = rec.GetProblem()
		n.Full = rec.GetFull()
		n.Lacks = rec.Lacks()
	}
	ol.Cluster.SetNetwork(network, n)
}

// applyTunnel takes what a machine says of its networks.
func (ol *overlayLimits) applyTunnel(rest string, e registry.Event) {
	rec := state.ReadEvent[registry.Tunnel](ol.Records, e)
	if rec == nil && !e.Deleted {
		return
	}
	id := registry.MachineID(strings.Clone(rest))
	was, now := ol.refused[id], []unit.Network(nil)
	for _, held := range rec.GetNetworks() {
		if held.Refusal != "" {
			now = append(now, unit.Network(held.Name))
			ol.setRefusal(unit.Network(held.Name), id, held.Refusal)
		}
	}
	for _, network := range was {
		if !slices.Contains(now, network) {
			ol.setRefusal(network, id, "")
		}
	}
	if delete(ol.refused, id); len(now) > 0 {
		ol.refused[id] = now
	}
}

// setRefusal tells placement why a machine can't have a network; empty: it can.
func (ol *overlayLimits) setRefusal(network unit.Network, id registry.MachineID, why string) {
	n := ol.Cluster.Network(network)
	if n.Refused[id] == why {
		return
	}
	if n.Refused == nil {
		n.Refused = map[registry.MachineID]string{}
	}
	if n.Refused[id] = why; why == "" {
		delete(n.Refused, id)
	}
	ol.changed[network] = true
	ol.Cluster.SetNetwork(network, n)
}

// wake marks the members of the networks whose limits have changed.
func (ol *overlayLimits) wake() {
	for network := range ol.changed {
		ol.Queue.Mark(ol.Cluster.Requiring(network.Service())...)
		if ol.Cluster.IsOverlay(network.Service()) { // for its guests
			ol.Queue.Mark(network.Service())
		}
	}
	clear(ol.changed)
}
