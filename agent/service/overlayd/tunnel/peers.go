package tunnel

import (
	"bytes"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// keepalive holds a path through NAT open. Turning it on also starts a handshake, which is how
// the peers of a restarted tunnel learn at once that their sessions are void.
const keepalive = 25 * time.Second

// peerChanges returns what turns the device's peers into the wanted ones, removals first.
//
// An endpoint is set only if it differs from the one in before, the plan that was last applied:
// WireGuard follows a peer to the address that its packets come from, which may be a NAT's. If
// before lacks the peer, a live session shows that the device's endpoint is good.
func peerChanges(present []wgtypes.Peer, wanted, before map[wgtypes.Key]Peer, now time.Time) []wgtypes.PeerConfig {
	var removals, changes []wgtypes.PeerConfig
	has := map[wgtypes.Key]wgtypes.Peer{}
	for _, p := range present {
		has[p.PublicKey] = p
		if _, ok := wanted[p.PublicKey]; !ok {
			removals = append(removals, wgtypes.PeerConfig{PublicKey: p.PublicKey, Remove: true})
		}
	}
	for key, want := range wanted {
		is, c := has[key], wgtypes.PeerConfig{PublicKey: key}
		old, applied := before[key]
		moved := applied && old.Endpoint != want.Endpoint
		silent := now.Sub(is.LastHandshakeTime) > 3*time.Minute
		if is.Endpoint == nil || (moved || silent) && unmapped(is.Endpoint.AddrPort()) != want.Endpoint {
			c.Endpoint = net.UDPAddrFromAddrPort(want.Endpoint)
		}
		if is.PersistentKeepaliveInterval != keepalive {
			c.PersistentKeepaliveInterval = new(keepalive)
		}
		c.AllowedIPs, c.ReplaceAllowedIPs = allowedChanges(is.AllowedIPs, want.Routes)
		if c.Endpoint != nil || c.PersistentKeepaliveInterval != nil || c.AllowedIPs != nil {
			changes = append(changes, c)
		}
	}
	slices.SortFunc(changes, func(a, b wgtypes.PeerConfig) int { return bytes.Compare(a.PublicKey[:], b.PublicKey[:]) })
	return append(removals, changes...)
}

// allowedChanges only adds where that is enough: replacing the list drops packets for a moment.
func allowedChanges(present []net.IPNet, wanted []Route) (list []net.IPNet, replace bool) {
	has := map[netip.Prefix]bool{}
	for _, n := range present {
		has[prefixOf(&n)] = true
	}
	var all []net.IPNet
	for _, r := range wanted {
		all = append(all, *netOf(r.MachineSubnet))
		if !has[r.MachineSubnet] {
			list = append(list, *netOf(r.MachineSubnet))
		}
		delete(has, r.MachineSubnet)
	}
	if len(has) > 0 {
		return all, true
	}
	return list, false
}

func netOf(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

func prefixOf(n *net.IPNet) netip.Prefix {
	if n == nil {
		return netip.Prefix{}
	}
	a, _ := netip.AddrFromSlice(n.IP)
	bits, _ := n.Mask.Size()
	return netip.PrefixFrom(a.Unmap(), bits)
}
