package netstatus

import (
	"cmp"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// Networks lists the overlay networks and their problems.
type Networks struct{ *status.Snapshot }

// NetworksOf returns the [Networks] of a snapshot.
func NetworksOf(p *status.Snapshot) Networks { return Networks{p} }

// List are the overlay networks that have a record.
func (p Networks) List() (names []unit.Network) {
	for rest := range registry.Under[string](p.View, registry.NetworksPrefix) {
		if !strings.Contains(rest, "/") {
			names = append(names, unit.Network(rest))
		}
	}
	return names
}

// NetworkProblem makes a problem of a sentence that has its fix after the first semicolon.
func NetworkProblem(n unit.Network, kind, sentence string) overlay.Problem {
	text, fix, _ := strings.Cut(sentence, "; ")
	return overlay.Problem{Kind: kind, Network: n, Text: text, Fix: fix}
}

// Problems are those that the leader and the machines have recorded, by network.
func (p Networks) Problems() []overlay.Problem {
	all := []overlay.Problem{}
	for _, n := range p.List() {
		r, err := registry.Decode[registry.Network](p.Record(registry.NetworkKey(n)))
		if err != nil {
			r = &registry.Network{Problem: err.Error()}
		}
		if problem := NetworkProblem(n, "unusable", r.GetProblem()); problem.Text != "" {
			problem.Unusable = true
			all = append(all, problem)
		}
		if r.GetFull() != "" {
			all = append(all, NetworkProblem(n, "full", r.GetFull()))
		}
	}
	for m, rec := range registry.Under[registry.MachineID](p.View, registry.TunnelsPrefix) {
		t, _ := registry.Decode[registry.Tunnel](rec) // one that can't be read refuses nothing
		for _, held := range t.GetNetworks() {
			n := unit.Network(held.GetName())
			if held.GetRefusal() != "" && p.Record(registry.NetworkKey(n)).Key != "" &&
				p.Record(registry.RemovedKey(m)).Key == "" {
				all = append(all, NetworkProblem(n, "refused "+string(m),
					"machine "+p.Called(m)+" refuses it: "+held.GetRefusal()))
			}
			if p.isUngiven(m, held) {
				all = append(all, NetworkProblem(n, "ungiven "+string(m), "machine "+p.Called(m)+
					" reports a subnet that it was not given, and is kept out; adopt or destroy its members there, or remove that machine"))
			}
		}
		if i := slices.IndexFunc(t.GetNetworks(), p.isUnrecorded); i >= 0 && p.Record(registry.RemovedKey(m)).Key == "" {
			all = append(all, NetworkProblem(unit.Network(t.Networks[i].Name), "unrecorded "+string(m), "machine "+p.Called(m)+
				" holds addresses of it, but the cluster store has no such network; submit its .network file, or destroy its members there, or remove that machine"))
		}
	}
	slices.SortStableFunc(all, func(a, b overlay.Problem) int { return cmp.Compare(a.Network, b.Network) })
	return all
}

// isUngiven says whether a machine holds a slice that the leader has not accepted after a restore.
func (p Networks) isUngiven(m registry.MachineID, held *registry.HeldNetwork) bool {
	n := unit.Network(held.GetName())
	if held.GetMachineSubnet() == "" || p.Record(registry.SubnetKey(n, m)).Key != "" ||
		p.Record(registry.RemovedKey(m)).Key != "" {
		return false
	}
	cluster := registry.Lookup[registry.Cluster](p.View, registry.ClusterKey)
	return cluster.GetSubnetProofs() &&
		registry.Lookup[registry.Network](p.View, registry.NetworkKey(n)).GetEpoch() == cluster.GetEpoch()
}

// isUnrecorded says whether a machine holds a network that has no record. After a restore, the
// leader takes its word and gives those blocks to no other network.
func (p Networks) isUnrecorded(held *registry.HeldNetwork) bool {
	n := unit.Network(held.GetName())
	return held.GetMachineSubnet() != "" && n.IsValid() && p.Record(registry.NetworkKey(n)).Key == ""
}
