package engine

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// overlayLimits tells placement which machines can have an overlay network, from the network's
// records and from what machines say in theirs.
// A machine keeps a refusal there for as long as its cause lasts.
type overlayLimits struct {
	cluster *placement.Cluster
	records *records
	queue   *queue

	refused map[registry.MachineID][]unit.Network
	changed map[unit.Network]bool // their members are to be decided again
}

func newOverlayLimits(cluster *placement.Cluster, records *records, queue *queue) *overlayLimits {
	return &overlayLimits{
		cluster: cluster, records: records, queue: queue,
		refused: map[registry.MachineID][]unit.Network{}, changed: map[unit.Network]bool{},
	}
}

// applyNetwork takes a record below networks/. One that can't be read leaves things as they were.
func (ol *overlayLimits) applyNetwork(rest string, e registry.Event) {
	network, id, name, ok := registry.CutNetworkKey(strings.Clone(rest))
	if !ok || name != "" {
		return
	}
	n := ol.cluster.Network(network)
	if id != "" {
		if n.Slices == nil {
			n.Slices = map[registry.MachineID]bool{}
		}
		setMember(n.Slices, id, !e.Deleted)
		if n.Full != "" {
			ol.changed[network] = true
		}
	} else if rec := readEvent[registry.Network](ol.records, e); (rec != nil || e.Deleted) && (rec.GetProblem() != n.Problem || rec.GetFull() != n.Full) {
		n.Problem, n.Full, ol.changed[network] = rec.GetProblem(), rec.GetFull(), true
	}
	ol.cluster.SetNetwork(network, n)
}

// applyTunnel takes what a machine says of its networks.
func (ol *overlayLimits) applyTunnel(id registry.MachineID, e registry.Event) {
	rec := readEvent[registry.Tunnel](ol.records, e)
	if rec == nil && !e.Deleted {
		return
	}
	was, now := ol.refused[id], []unit.Network(nil)
	id = registry.MachineID(strings.Clone(string(id)))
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
	n := ol.cluster.Network(network)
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
	ol.cluster.SetNetwork(network, n)
}

// wake marks the members of the networks whose limits have changed.
func (ol *overlayLimits) wake() {
	for network := range ol.changed {
		ol.queue.mark(ol.cluster.Requiring(network.Service())...)
		if ol.cluster.IsOverlay(network.Service()) { // for its guests
			ol.queue.mark(network.Service())
		}
	}
	clear(ol.changed)
}
