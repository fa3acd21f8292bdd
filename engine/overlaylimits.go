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
//
// A machine reports a refusal only while it has the network's unit. So a refusal is remembered
// until an operator changes or starts that unit, or the machine reboots; otherwise members
// would be sent back.
type overlayLimits struct {
	cluster *placement.Cluster
	records *records
	queue   *queue

	refusals map[unit.Network]map[registry.MachineID]networkRefusal
	changed  map[unit.Network]bool // their members are to be decided again
}

func newOverlayLimits(cluster *placement.Cluster, records *records, queue *queue) *overlayLimits {
	return &overlayLimits{
		cluster: cluster, records: records, queue: queue,
		refusals: map[unit.Network]map[registry.MachineID]networkRefusal{}, changed: map[unit.Network]bool{},
	}
}

// networkRefusal is why a machine can't have a network.
type networkRefusal struct {
	detail     string
	generation uint64 // of the network's unit, when the machine began to refuse
	reported   bool   // the machine's record still has it
}

// copyFrom takes over the refusals of another index.
func (ol *overlayLimits) copyFrom(other *overlayLimits) {
	for network, by := range other.refusals {
		for id, r := range by {
			ol.setRefusal(network, id, r)
		}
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
	for network, by := range ol.refusals {
		if r := by[id]; r.reported && !slices.ContainsFunc(rec.GetNetworks(), func(held *registry.HeldNetwork) bool { return held.Name == string(network) }) {
			r.reported = false
			by[id] = r
			ol.queue.mark(network.Service()) // see note
		}
	}
	for _, held := range rec.GetNetworks() {
		network := unit.Network(held.Name)
		r := ol.refusals[network][id]
		if !r.reported && held.Refusal != "" {
			r.generation = readUnit(ol.records, network.Service(), &ol.records.units).unit.GetGeneration()
		}
		r.detail, r.reported = held.Refusal, true
		ol.setRefusal(network, registry.MachineID(strings.Clone(string(id))), r)
	}
}

// setRefusal remembers a refusal, or forgets it if it has no detail.
func (ol *overlayLimits) setRefusal(network unit.Network, id registry.MachineID, r networkRefusal) {
	if r.detail != ol.refusals[network][id].detail {
		ol.changed[network] = true
	} else if r.detail == "" {
		return
	}
	n := ol.cluster.Network(network)
	if r.detail == "" {
		delete(n.Refused, id)
		if delete(ol.refusals[network], id); len(ol.refusals[network]) == 0 {
			delete(ol.refusals, network)
		}
	} else {
		if n.Refused == nil {
			n.Refused = map[registry.MachineID]string{}
		}
		n.Refused[id] = r.detail + "; then: clusterctl start " + string(network)
		setInner(ol.refusals, network, id, r)
	}
	ol.cluster.SetNetwork(network, n)
}

// note forgets the refusals of a network whose unit has changed since.
func (ol *overlayLimits) note(u *unitEntry) {
	if len(ol.refusals) == 0 {
		return
	}
	network, _ := u.name.Network()
	for id, r := range ol.refusals[network] {
		if !r.reported && (u.rec == nil || u.rec.Generation != r.generation) {
			ol.setRefusal(network, id, networkRefusal{})
		}
	}
}

// forgetMachine forgets what a machine refused before it was rebooted or removed.
func (ol *overlayLimits) forgetMachine(id registry.MachineID) {
	for network, by := range ol.refusals {
		if !by[id].reported {
			ol.setRefusal(network, id, networkRefusal{})
		}
	}
}

// wake marks the members of the networks whose limits have changed.
func (ol *overlayLimits) wake() {
	for network := range ol.changed {
		ol.queue.mark(ol.cluster.Requiring(network.Service())...)
	}
	clear(ol.changed)
}
