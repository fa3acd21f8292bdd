package overlays

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/hostroutes"
	views "github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/unit"
)

// recheckEach is how often a machine looks whether a network that it has refused fits now.
const recheckEach = 5 * time.Second

// renumber is the fix for a network whose addresses the cluster has chosen.
const renumber = "to change them, " + hostroutes.Renumber + "; if they stay, set a free OverlayRange= on the control machines"

// Route is a range of addresses that this machine uses for something other than overlay networks.
type Route struct {
	To   netip.Prefix
	What string // as a message names it: "the route to 10.48.0.0/16 on eth1"
}

// conflict says why a network's blocks can't be used beside routes, with the fix; empty: they can.
func conflict(n unit.Network, blocks []netip.Prefix, fromRange bool, routes []Route) string {
	fix := "set another Subnet= in " + string(n)
	if fromRange {
		fix = renumber
	}
	for _, block := range blocks {
		for _, r := range routes {
			if r.To.Bits() > 1 && r.To.Overlaps(block) { // a VPN replaces the default route with its two halves
				return fmt.Sprintf("its addresses %s overlap %s; %s", block, r.What, fix)
			}
		}
	}
	return ""
}

// leaveOut takes the new blocks that overlap a route out of s: their rules would cut the machine
// off from that subnet. The next view checks them again.
func (h *Hook) leaveOut(s *overlay.State, held overlay.State) error {
	added := slices.DeleteFunc(slices.Clone(s.Blocks), func(b netip.Prefix) bool { return slices.Contains(held.Blocks, b) })
	if len(added) == 0 {
		return nil
	}
	routes, err := h.Routes()
	if err != nil {
		return err
	}
	s.LeftOut = map[netip.Prefix]string{}
	for _, block := range added {
		why := conflict(s.Name, []netip.Prefix{block}, s.Range.IsValid(), routes)
		if why == "" {
			continue
		}
		if s.LeftOut[block] = why; why != held.LeftOut[block] {
			h.env.Log.Warn("part of an overlay network is unreachable from this machine", "network", s.Name, "reason", why)
		}
		s.View = without(s.View, block)
	}
	return nil
}

// without returns a view that has no address of a block.
func without(v views.View, block netip.Prefix) views.View {
	v.Blocks, v.Pools = slices.DeleteFunc(slices.Clone(v.Blocks), block.Overlaps), slices.DeleteFunc(slices.Clone(v.Pools), block.Overlaps)
	v.Peers = slices.DeleteFunc(slices.Clone(v.Peers), func(p views.Peer) bool { return block.Overlaps(p.MachineSubnet) })
	v.Running, v.Services = slices.DeleteFunc(slices.Clone(v.Running), block.Contains), slices.Clone(v.Services)
	v.Routed = slices.DeleteFunc(slices.Clone(v.Routed), func(a netip.AddrPort) bool { return block.Contains(a.Addr()) })
	v.Hosts = maps.Clone(v.Hosts)
	maps.DeleteFunc(v.Hosts, func(_ string, a netip.Addr) bool { return block.Contains(a) })
	for i, service := range v.Services {
		v.Services[i].Spare = slices.DeleteFunc(slices.Clone(service.Spare), block.Contains)
		v.Services[i].Ready = slices.DeleteFunc(slices.Clone(service.Ready), block.Contains)
		if block.Contains(service.Address) {
			v.Services[i].Address = netip.Addr{}
		}
	}
	return v
}

// refuse notes why the machine can't have a network that it doesn't hold.
func (h *Hook) refuse(n unit.Network, why string) {
	if h.refusals[n] != why {
		h.env.Log.Warn("overlay network refused", "network", n, "reason", why)
	}
	h.refusals[n] = why
	delete(h.pending, n)
}

func (h *Hook) refused() []unit.Network {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Sorted(maps.Keys(h.refusals))
}

// inheritRefusals keeps the refusals of an earlier clusterd or boot until they are checked again.
// Without them, their units would come back only to be refused once more.
func (h *Hook) inheritRefusals(t *registry.Tunnel) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, record := range t.Networks {
		n := unit.Network(record.Name)
		_, holds := h.held[n]
		if _, waits := h.pending[n]; record.Refusal != "" && !holds && !waits {
			h.refusals[n] = record.Refusal
		}
	}
}

// recheckRefusals ends the refusals whose cause is gone. A refused network has no machine subnet here,
// and so no view: its blocks are read from the registry.
func (h *Hook) recheckRefusals(ctx context.Context) {
	h.setReread(true) // no view would show that the record is lost, either
	if h.env.Epoch() == 0 {
		return
	}
	for _, n := range h.refused() {
		why, err := h.conflictNow(ctx, n)
		if err != nil {
			h.env.Log.Debug("refused overlay network not checked again", "network", n, "error", err)
			return
		}
		h.mu.Lock()
		switch {
		case h.refusals[n] == "": // a view has ended it meanwhile
		case why != "":
			h.refuse(n, why)
		default:
			h.env.Log.Info("overlay network no longer refused", "network", n)
			delete(h.refusals, n)
			h.restream = h.restream || h.units[n]
			hook.Signal(h.follow)
		}
		h.mu.Unlock()
	}
}

func (h *Hook) conflictNow(ctx context.Context, n unit.Network) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	found, err := h.env.Store.Range(ctx, registry.Single(registry.NetworkKey(n)))
	if err != nil || len(found.Records) == 0 {
		return "", err
	}
	record, err := registry.Decode[registry.Network](found.Records[0])
	if err != nil {
		return "", err
	}
	var blocks []netip.Prefix
	for _, text := range record.Blocks {
		block, err := netip.ParsePrefix(text)
		if err != nil {
			return "", err
		}
		blocks = append(blocks, block)
	}
	routes, err := h.Routes()
	return conflict(n, blocks, record.Range != "", routes), err
}
