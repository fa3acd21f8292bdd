package tunnel

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/unit"
)

// Plan is the tunnel that a machine's networks need.
type Plan struct {
	Networks    []overlay.State // those that it carries
	Unreachable []netip.Prefix
	Own         netip.Addr // the machine's address outside of the tunnel; zero: not known yet
	Peers       map[wgtypes.Key]Peer
	Closed      []netip.Addr // the gateways of networks that must not have peers and routes yet
}

// Peer is a machine that shares a network with this one.
type Peer struct {
	Hostname string
	Endpoint netip.AddrPort
	Lost     bool
	Routes   []Route // at least one
}

// Route leads to a peer's slice.
type Route struct {
	MachineSubnet netip.Prefix
	Source        netip.Addr // this machine's gateway address in that network
}

// NewPlan plans the tunnel. It leaves out the networks and peers that the error names.
//
// While a machine's new key has reached only some of the views, both keys are peers, each with
// the machine subnets of its views.
//
// outside are addresses that the machine needs apart from the tunnel. If the cluster's range has
// one of them, or a machine's address, only the blocks are unreachable.
func NewPlan(states []overlay.State, outside ...netip.Addr) (Plan, error) {
	plan := Plan{Peers: map[wgtypes.Key]Peer{}}
	var problems []error
	newest := map[wgtypes.Key]overlay.State{}
	for _, s := range states {
		shares := func(other overlay.State) bool { return other.RangeShared && other.Range == s.Range }
		if slices.ContainsFunc(states, shares) || slices.ContainsFunc(outside, s.Range.Contains) {
			s.Range = netip.Prefix{}
		}
		for _, p := range append([]netip.Prefix{s.Range}, s.Blocks...) {
			if isSubnet(p) && !slices.Contains(plan.Unreachable, p) {
				plan.Unreachable = append(plan.Unreachable, p)
			}
		}
		if err := check(s, plan.Networks); err != nil {
			problems = append(problems, fmt.Errorf("set up network %s: %w; see clusterctl network list", s.Name, err))
			continue
		}
		plan.Networks = append(plan.Networks, s)
		if s.Own.Endpoint.IsValid() {
			plan.Own = s.Own.Endpoint.Addr().Unmap()
		}
		for _, p := range s.Peers {
			if p.Machine == s.Own.Machine || p.Key == "" {
				continue
			}
			key, err := wgtypes.ParseKey(p.Key)
			if err != nil || p.Key == s.Own.Key || !p.Endpoint.IsValid() || !inBlocks(p.MachineSubnet, s.Blocks) || p.MachineSubnet.Overlaps(s.Own.MachineSubnet) {
				problems = append(problems, fmt.Errorf("connect to %s in %s: its key, address or subnet is invalid; see journalctl -u clusterd on %[1]s", p.Hostname, s.Name))
				continue
			}
			peer, known := plan.Peers[key]
			if !known || newest[key].OlderThan(s.View) {
				peer.Hostname, peer.Lost, newest[key] = p.Hostname, p.Lost, s
				peer.Endpoint = unmapped(p.Endpoint)
			}
			peer.Routes = append(peer.Routes, Route{p.MachineSubnet, s.Own.Gateway()})
			plan.Peers[key] = peer
		}
	}
	return plan, errors.Join(problems...)
}

// Open returns the plan without the peers and routes of its closed networks.
func (p Plan) Open() Plan {
	all := p.Peers
	p.Peers = map[wgtypes.Key]Peer{}
	for key, peer := range all {
		peer.Routes = slices.DeleteFunc(slices.Clone(peer.Routes), func(r Route) bool { return slices.Contains(p.Closed, r.Source) })
		if len(peer.Routes) > 0 {
			p.Peers[key] = peer
		}
	}
	return p
}

// Carries says whether a network is among the plan's.
func (p Plan) Carries(n unit.Network) bool {
	return slices.ContainsFunc(p.Networks, func(s overlay.State) bool { return s.Name == n })
}

// check says why a network can't be carried beside others.
func check(s overlay.State, others []overlay.State) error {
	if !inBlocks(s.Own.MachineSubnet, s.Blocks) {
		return fmt.Errorf("this machine's subnet %s is not in its blocks", s.Own.MachineSubnet)
	}
	for _, block := range s.Blocks {
		if !isSubnet(block) {
			return fmt.Errorf("its block %s is not an IPv4 subnet", block)
		}
		for _, other := range others {
			if slices.ContainsFunc(other.Blocks, block.Overlaps) {
				return fmt.Errorf("its block %s overlaps network %s", block, other.Name)
			}
		}
	}
	return nil
}

func isSubnet(p netip.Prefix) bool { return p.Addr().Is4() && p.Bits() > 0 && p == p.Masked() }

func inBlocks(slice netip.Prefix, blocks []netip.Prefix) bool {
	return isSubnet(slice) && slices.ContainsFunc(blocks, func(b netip.Prefix) bool { return b.Bits() <= slice.Bits() && b.Contains(slice.Addr()) })
}

func unmapped(a netip.AddrPort) netip.AddrPort { return netip.AddrPortFrom(a.Addr().Unmap(), a.Port()) }
