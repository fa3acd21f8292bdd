package overlay

import (
	"context"
	"iter"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

// Port is the UDP port of the tunnel.
const Port = 7425

// View is one network at one moment. Except for Proof, it is the same for all of its machines. Its lists are sorted.
type View struct {
	Name     unit.Network   `json:"name"`
	Epoch    uint64         `json:"epoch"`
	Revision int64          `json:"revision"`       // of the registry when the view was made; see [View.OlderThan]
	Range    netip.Prefix   `json:"range,omitzero"` // the cluster's, if the blocks come from it
	Blocks   []netip.Prefix `json:"blocks"`
	Pools    []netip.Prefix `json:"pools"` // the parts of Blocks that have the service addresses
	Internal bool           `json:"internal,omitempty"`
	Peers    []Peer         `json:"peers"`
	Services []Service      `json:"services"`
	// Running are the addresses of all instances that may still answer on a connection, whether
	// or not they get new ones. An address that leaves this list is lost.
	Running []netip.Addr `json:"running"`
	// Unclaimed are those of Running that would get calls if they were assigned; see [View.After].
	Unclaimed []netip.Addr `json:"unclaimed,omitempty"`
	// Routed are the ports of those of Running that have Route=. Only the ingress's proxies use them.
	Routed []netip.AddrPort `json:"routed,omitempty"`
	// RangeShared says that a machine of the cluster has its own address in Range, or a route to more than Range.
	RangeShared bool `json:"rangeShared,omitempty"`
	// Hosts are the containers of compose services, by the host names that nsrun chose for them.
	Hosts map[string]netip.Addr `json:"hosts,omitempty"`
	// Scrapers are the members for which each compose service with replicas is [Service.Direct].
	Scrapers []unit.Name `json:"scrapers,omitempty"`
	// Proof shows a restored registry that the receiving machine was given its machine subnet; see [SubnetKey].
	Proof string `json:"proof,omitempty"`
}

// Peer is a machine with a machine subnet of a network.
type Peer struct {
	Machine       registry.MachineID `json:"machine"`
	Hostname      string             `json:"hostname"`
	MachineSubnet netip.Prefix       `json:"slice"`
	Key           string             `json:"key,omitempty"`     // public, in base64; empty: it has reported none
	Endpoint      netip.AddrPort     `json:"endpoint,omitzero"` // zero without a Key
	Lost          bool               `json:"lost,omitempty"`    // it is dead, so nobody waits for it
	Ingress       bool               `json:"ingress,omitempty"` // its proxy may connect to View.Routed
	Guest         bool               `json:"guest,omitempty"`   // it has no member and is there for the ingress, so it reaches nothing else
	// AliveSince is the revision at which it got its present lease. 0: it has none.
	// It is also 0 while the machine can't close the connections of a killed unit.
	AliveSince registry.Revision `json:"aliveSince,omitempty"`
}

// Gateway is the machine's own address in its slice.
func (p Peer) Gateway() netip.Addr { return p.MachineSubnet.Addr().Next() }

// Service is a name on a network.
type Service struct {
	Name    string       `json:"name"`             // see [unit.ServiceName]
	Alias   bool         `json:"alias,omitempty"`  // no unit has it as its name in the cluster
	Address netip.Addr   `json:"address,omitzero"` // zero: none is left, or none is given yet
	Ready   []netip.Addr `json:"ready"`            // the instances that get new calls
	// Spare are the instances that are up, but get no new calls at Address.
	Spare []netip.Addr `json:"spare,omitempty"`
	// Composed are the compose services that have the name. For each, it leads to its own address.
	Composed []unit.Name `json:"composed,omitempty"`
	// Pods are the pods that have the name. It leads each to itself, since its containers may have to
	// call each other to become ready.
	Pods []unit.Name `json:"pods,omitempty"`
	// Direct says that the name resolves to Ready and Spare. Address still works, for callers that have kept it.
	Direct bool `json:"direct,omitempty"`
}

// Peer returns a machine's part in the network; false: it has no slice.
func (v View) Peer(m registry.MachineID) (Peer, bool) {
	for _, p := range v.Peers {
		if p.Machine == m {
			return p, true
		}
	}
	return Peer{}, false
}

// OlderThan reports whether v is to be skipped by a machine that has held. Views of the same
// revision differ in what gossip and time have changed, so the one that came last counts.
func (v View) OlderThan(held View) bool {
	return v.Epoch < held.Epoch || v.Epoch == held.Epoch && v.Revision < held.Revision
}

// After returns v for a machine that has held: an unclaimed instance goes on serving the names that
// it has served. A restored registry may lack its file, and so can't know these names.
func (v View) After(held View) View {
	if len(v.Unclaimed) == 0 {
		return v
	}
	served := map[string][]netip.Addr{}
	for _, s := range held.Services {
		served[s.Name] = s.Ready
	}
	v.Services = slices.Clone(v.Services)
	for i := range v.Services {
		s := &v.Services[i]
		for _, a := range served[s.Name] {
			if slices.Contains(v.Unclaimed, a) {
				s.Ready = append(slices.Clip(s.Ready), a)
				slices.SortFunc(s.Ready, netip.Addr.Compare)
			}
		}
	}
	return v
}

// FollowRequest names the networks that a machine has units on.
type FollowRequest struct {
	Networks []unit.Network `json:"networks"`
}

// FollowCall sends the view of each network, and sends it again after each change. A machine gets
// only the networks in which it has a machine subnet, and gets them once it has one. Nothing is sent for a
// network that the registry lacks, or whose addresses are not settled after a restore. An empty
// line is sent at each [api.WatchBeat] without news.
var FollowCall = rpc.Call[FollowRequest, View]{Method: "POST", Path: "/networks/follow", Allow: api.ForMachines, Media: api.MediaLines,
	Summary: "The overlay networks of a machine, and their changes"}

// Follow yields the views that [FollowCall] sends. It always ends with an error: ctx's, the
// server's, or that the server has stopped or fallen silent. The caller then calls it again, and
// skips the views that are [View.OlderThan] those it has.
func Follow(ctx context.Context, c *api.Client, networks []unit.Network) iter.Seq2[View, error] {
	return func(yield func(View, error) bool) {
		for v, err := range rpc.Lines(ctx, c, FollowCall, FollowRequest{Networks: networks}, "follow networks") {
			if !yield(v, err) || err != nil {
				return
			}
		}
		yield(View{}, api.NoAnswer("follow networks: the control machine has ended the call; try again"))
	}
}
