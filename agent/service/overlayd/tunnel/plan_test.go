package tunnel

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	local "github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/unit"
)

// Package overlayd tests the tunnel with real devices.

// state is network 10.block.0.0/21 on machine 1. Machine n has the key n and the machine subnet n.
func state(block int, machines ...byte) local.State {
	s := local.State{View: overlay.View{
		Name: unit.Network(fmt.Sprint(block, ".network")), Range: netip.MustParsePrefix("10.48.0.0/12"),
		Blocks: []netip.Prefix{netip.MustParsePrefix(fmt.Sprintf("10.%d.0.0/21", block))},
	}}
	for _, n := range append([]byte{1}, machines...) {
		s.Peers = append(s.Peers, overlay.Peer{
			Machine: registry.MachineID(fmt.Sprint(n)), Hostname: fmt.Sprint("m", n), Key: wgtypes.Key{n}.String(),
			MachineSubnet: netip.MustParsePrefix(fmt.Sprintf("10.%d.%d.0/24", block, n)), Endpoint: netip.MustParseAddrPort(fmt.Sprintf("192.0.2.%d:7425", n)),
		})
	}
	s.Own = s.Peers[0]
	return s
}

func TestPlan(t *testing.T) {
	const m2 = "192.0.2.2:7425 [{10.48.2.0/24 10.48.1.1}]"
	for _, c := range []struct {
		name          string
		change        func(second *local.State)
		want, problem string
	}{
		{"a machine is one peer", func(*local.State) {}, "192.0.2.2:7425 [{10.48.2.0/24 10.48.1.1} {10.49.2.0/24 10.49.1.1}]", ""},
		{"the newer view has the endpoint", func(s *local.State) {
			s.Revision, s.Peers[1].Endpoint = 1, netip.MustParseAddrPort("[2001:db8::2]:7425")
		}, "[2001:db8::2]:7425 [{10.48.2.0/24 10.48.1.1} {10.49.2.0/24 10.49.1.1}]", ""},
		{"a machine without a key is skipped", func(s *local.State) { s.Peers[1].Key = "" }, m2, ""},
		{"a damaged key", func(s *local.State) { s.Peers[1].Key = "x" }, m2, "connect to m2 in 49.network"},
		{"a slice outside of the network", func(s *local.State) { s.Peers[1].MachineSubnet = netip.MustParsePrefix("10.0.0.0/8") }, m2, "connect to m2"},
		{"our own slice", func(s *local.State) { s.Peers[1].MachineSubnet = s.Own.MachineSubnet }, m2, "connect to m2"},
		{"no slice of our own", func(s *local.State) { s.Own.MachineSubnet = netip.Prefix{} }, m2, "set up network 49.network"},
		{"a block of another network", func(s *local.State) { s.Blocks = append(s.Blocks, state(48).Blocks...) }, m2, "overlaps network 48.network"},
	} {
		second := state(49, 2)
		c.change(&second)
		plan, err := NewPlan([]local.State{state(48, 2), second})
		peer := plan.Peers[wgtypes.Key{2}]
		if got := fmt.Sprint(peer.Endpoint, peer.Routes); got != c.want || len(plan.Peers) != 1 {
			t.Errorf("%s: %d peers, with %s; want only %s", c.name, len(plan.Peers), got, c.want)
		}
		if (err == nil) != (c.problem == "") || !strings.Contains(fmt.Sprint(err), c.problem) {
			t.Errorf("%s: error %v, want %q", c.name, err, c.problem)
		}
		if got := fmt.Sprint(plan.Unreachable); got != "[10.48.0.0/12 10.48.0.0/21 10.49.0.0/21]" {
			t.Errorf("%s: unreachable are %s", c.name, got)
		}
	}
}

func TestOnlyDifferencesAreConfigured(t *testing.T) {
	now := time.Now()
	peers := func(states ...local.State) map[wgtypes.Key]Peer { p, _ := NewPlan(states); return p.Peers }
	device := func(endpoint string, handshake time.Time, allowed ...string) []wgtypes.Peer {
		p := wgtypes.Peer{PublicKey: wgtypes.Key{2}, Endpoint: net.UDPAddrFromAddrPort(netip.MustParseAddrPort(endpoint)), LastHandshakeTime: handshake, PersistentKeepaliveInterval: keepalive}
		for _, a := range allowed {
			p.AllowedIPs = append(p.AllowedIPs, *netOf(netip.MustParsePrefix(a)))
		}
		return []wgtypes.Peer{p}
	}
	const home, nat, slice = "192.0.2.2:7425", "198.51.100.1:4000", "10.48.2.0/24"
	one, moved := peers(state(48, 2)), state(48, 2)
	moved.Peers[1].Endpoint = netip.MustParseAddrPort("192.0.2.9:7425")
	for _, c := range []struct {
		name           string
		present        []wgtypes.Peer
		wanted, before map[wgtypes.Key]Peer
		want           string
	}{
		{"nothing differs", device(home, time.Time{}, slice), one, one, ""},
		{"a restarted tunnel gets all", nil, one, one, "2 192.0.2.2:7425 25s 10.48.2.0/24"},
		{"a roamed endpoint stays", device(nat, now, slice), one, one, ""},
		{"also after our own restart", device(nat, now, slice), one, nil, ""},
		{"but not without a session", device(nat, now.Add(-time.Hour), slice), one, one, "2 192.0.2.2:7425"},
		{"a new address is followed", device(nat, now, slice), peers(moved), one, "2 192.0.2.9:7425"},
		{"a slice is added", device(home, now, slice), peers(state(48, 2), state(49, 2)), one, "2 10.49.2.0/24"},
		{"a slice is taken away", device(home, now, slice, "10.49.2.0/24"), one, one, "2 replace 10.48.2.0/24"},
		{"removals come first", device(home, now, slice), peers(state(48, 0)), one, "2 remove, 0 192.0.2.0:7425 25s 10.48.0.0/24"},
	} {
		var got []string
		for _, p := range peerChanges(c.present, c.wanted, c.before, now) {
			words := []string{fmt.Sprint(p.PublicKey[0]), fmt.Sprint(p.Endpoint), fmt.Sprint(p.PersistentKeepaliveInterval)}
			if p.Remove {
				words = append(words, "remove")
			}
			if p.ReplaceAllowedIPs {
				words = append(words, "replace")
			}
			for _, a := range p.AllowedIPs {
				words = append(words, a.String())
			}
			got = append(got, strings.Join(slices.DeleteFunc(words, func(w string) bool { return w == "<nil>" }), " "))
		}
		if got := strings.Join(got, ", "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestRouteMTU(t *testing.T) {
	for _, c := range []struct {
		name                 string
		kernel, probed, want int
	}{
		{"nothing is known", 0, 0, 0},
		{"probes find less", 0, 1328, 1328},
		{"ICMP leaves room for padding", 1340, 0, 1328},
		{"probes arrived as fragments", 1340, 1440, 1328},
		{"a second, silent limit", 1340, 1200, 1200},
		{"an absurd limit", 8, 0, 576},
	} {
		if got := routeMTU(underlay{routeMTU: c.kernel}, c.probed, 1440); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}

func TestASharedRangeStaysReachable(t *testing.T) {
	const blocks = "10.48.0.0/21 10.49.0.0/21]"
	for _, c := range []struct {
		shared        bool
		outside, want string
	}{{false, "10.64.0.2", "[10.48.0.0/12 " + blocks}, {false, "10.50.0.2", "[" + blocks}, {true, "10.64.0.2", "[" + blocks}} {
		second := state(49)
		second.RangeShared = c.shared
		if plan, _ := NewPlan([]local.State{state(48), second}, netip.MustParseAddr(c.outside)); fmt.Sprint(plan.Unreachable) != c.want {
			t.Errorf("%+v: got %v", c, plan.Unreachable)
		}
	}
}
