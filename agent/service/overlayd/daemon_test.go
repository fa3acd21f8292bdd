package overlayd

import (
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/network"
	local "github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/registry/network/overlay"
)

const definition = "cat " + string(network.Overlays) + "/shop.network"

func (m *machine) awaitDefinition(mtu, blocks int) {
	m.t.Helper()
	m.eventually("the definition", func() (string, bool) {
		n, err := network.Definitions(m.path(string(network.Overlays))).Find("shop.network")
		return m.sh(definition + " || true"), err == nil && !n.Pending && n.MTU == mtu && len(n.Blocks) == blocks && n.Subnet == prefix(m.MachineSubnet)
	})
}

//test:slow it starts processes
func TestTunnelOutlivesTheServiceButNotTheNetworks(t *testing.T) {
	m1, m2, _ := pair(t)
	const everything = "ip -o link | cut -d: -f2; ip route; ip -o -4 address; nft list ruleset"
	before := m1.sh(everything)
	connect(m1, m2)
	m1.awaitDefinition(1440, 1)
	m1.await("", "cat /run/nsrun-network.log", "overlays --run /run/nsrun")
	session := m1.awaitPath("")
	if session.MTU != 1440 || session.RoundTrip == 0 || session.Handshake.IsZero() {
		t.Errorf("the path is %+v", session)
	}

	m2.sh("kill $(cat /run/keeper.pid)")
	m2.awaitExit()
	m1.fetchFrom(m2)
	m1.awaitPath("the tunnel works, but m2 refuses")
	m2.await("status", "$0", "clusterd-overlay.service is not running")
	m2.start()
	grown := shop(m1, m2)
	grown.Blocks = append(grown.Blocks, netip.MustParsePrefix("10.48.16.0/20"))
	tell(grown, m1, m2)
	m2.awaitDefinition(1440, 2)
	if now := m1.awaitPath(""); !now.Handshake.Equal(session.Handshake) {
		t.Errorf("the session of %v was replaced at %v", session.Handshake, now.Handshake)
	}

	must(t, m1.files().Drop("shop.network"))
	m1.awaitExit()
	if after := m1.sh(everything + "; ls " + string(network.Overlays)); after != before {
		t.Errorf("left is:\n%s\nwant:\n%s", after, before)
	}
}

//test:slow it starts processes
func TestNoSliceHasRoutesWithoutRules(t *testing.T) {
	m1, m2, _ := pair(t)
	m1.sh("touch /run/broken")
	tell(shop(m1, m2), m1, m2)
	m1.start()
	m2.start()
	staysClosed := func(name, slice string) {
		t.Helper()
		m1.await("status", "$0", "update containers' networks")
		if n, ok := network.Definitions(m1.path(string(network.Overlays))).Get(name); ok && !n.Pending {
			t.Errorf("containers may start on %s", name)
		}
		if route := m1.sh("ip route show " + slice); route != "" {
			t.Errorf("%s has the route %s", name, route)
		}
		m1.sh("rm /run/broken")
		m1.await("", "ip route", slice)
		m1.await("status", "$0", "[]")
	}
	staysClosed("shop.network", "10.48.2.0/24")
	m1.awaitDefinition(1440, 1)

	m1.sh("touch /run/broken")
	second := shop(m1, m2)
	second.Name, second.Blocks, second.Pools = "back.network", []netip.Prefix{netip.MustParsePrefix("10.48.8.0/21")}, nil
	second.Peers[0].MachineSubnet, second.Peers[1].MachineSubnet = netip.MustParsePrefix("10.48.9.0/24"), netip.MustParsePrefix("10.48.10.0/24")
	must(t, m1.files().Put(local.State{View: second, Own: second.Peers[0]}))
	m1.awaitPath("")
	staysClosed("back.network", "10.48.10.0/24")

	must(t, m1.files().Drop("back.network"))
	m1.await("", "tail -n1 /run/nsrun-network.log; ls "+string(network.Overlays), " 1 routes\nshop.network")
	must(t, m1.files().Drop("shop.network"))
	m1.awaitExit()
	if last := m1.sh("tail -n1 /run/nsrun-network.log"); !strings.HasSuffix(last, " 0 routes") {
		t.Errorf("the rules were removed with: %s", last)
	}
}

//test:slow it starts processes
func TestDamageIsRepairedWithoutClearText(t *testing.T) {
	m1, m2, wire := pair(t)
	m1.sh(`nft 'add table ip spy; add chain ip spy out { type filter hook postrouting priority 500; }; add rule ip spy out oifname eth0 ip daddr 10.0.0.0/8 counter'`)
	connect(m1, m2)
	for _, damage := range []string{
		"[ ! -e /run/tunnel.pid ] || kill -9 $(cat /run/tunnel.pid)", // the kernel's WireGuard has no process
		"ip route del 10.48.2.0/24",
		"ip address flush dev clusterd-wg",
		"ip link set clusterd-wg down",
		"ip link del clusterd-wg",
	} {
		m1.sh(damage)
		m1.awaitPath("")
		m2.awaitPath("")
	}
	m1.sh("ip route flush type unreachable")
	m1.await("", "ip route", "unreachable 10.48.0.0/12")
	m1.sh("ip link del eth0")
	m1.plug(wire)
	m1.sh("ip link set eth0 mtu 1400")
	m2.sh("ip neighbour flush all")
	m1.awaitDefinition(1340, 1)
	m2.fetchFrom(m1)
	if counted := m1.sh("nft list table ip spy"); !strings.Contains(counted, "packets 0 ") {
		t.Errorf("packets have left in clear text:\n%s", counted)
	}
}

//test:slow it starts processes
func TestPeersAreFollowed(t *testing.T) {
	m1, m2, _ := pair(t)
	connect(m1, m2)
	m2.newKey()
	tell(shop(m1, m2), m1, m2)
	m1.awaitPath("")

	m1.sh("ip address add 2001:db8::1/64 dev eth0 nodad")
	m2.sh("ip address add 2001:db8::2/64 dev eth0 nodad; ip -4 address flush dev eth0")
	m1.Endpoint, m2.Endpoint = netip.MustParseAddrPort("[2001:db8::1]:7425"), netip.MustParseAddrPort("[2001:db8::2]:7425")
	tell(shop(m1, m2), m1, m2)
	m1.awaitDefinition(1420, 1)
	m2.awaitDefinition(1420, 1)
	m1.fetchFrom(m2)

	tell(shop(m1), m1)
	m1.await("", "ip route get 10.48.2.1", "No route to host")
	m2.awaitPath("doesn't answer through the tunnel")
}

//test:slow it starts processes
func TestLargeTransferOverANarrowPath(t *testing.T) {
	for name, narrow := range map[string]func(m1, m2, wire *machine){
		"silent": func(_, _, wire *machine) { wire.sh("ip link set m1 mtu 1396; ip link set m2 mtu 1396") }, // veth allows 4 more
		"with ICMP": func(m1, m2, wire *machine) {
			wire.sh("ip link set m2 nomaster; ip address add 192.0.2.9/24 dev switch; ip address add 198.51.100.9/24 dev m2; " +
				"ip route add 192.0.2.2 dev m2 mtu 1400; ip route add 192.0.2.1 dev switch mtu 1400; echo 1 >/proc/sys/net/ipv4/ip_forward")
			m1.sh("ip route add 192.0.2.2 via 192.0.2.9")
			m2.sh("ip route add 192.0.2.1 via 198.51.100.9 dev eth0 onlink")
		},
	} {
		t.Run(name, func(t *testing.T) {
			m1, m2, wire := pair(t)
			narrow(m1, m2, wire)
			tell(shop(m1, m2), m1, m2)
			m1.start()
			m2.start()
			m2.await("", "ip route show 10.48.1.0/24", "mtu 1328")
			m1.fetchFrom(m2)
			if name == "silent" {
				m1.awaitPath("carries only about 1388")
			}
		})
	}
}

//test:slow it starts processes
func TestWithdrawalWaitsForAllLivingMachines(t *testing.T) {
	m1, m2, _ := pair(t)
	connect(m1, m2)
	instance, serving := netip.MustParseAddr("10.48.1.7"), shop(m1, m2)
	serving.Services = []overlay.Service{{Name: "web", Address: netip.MustParseAddr("10.48.0.2"), Ready: []netip.Addr{instance}}}
	tell(serving, m1, m2)
	m1.await("", "nft list ruleset", instance.String())
	m2.await("", "nft list ruleset", instance.String())
	m1.await("withdrawn", "$0 10.48.1.7 200ms", "[m1 m2]")
	tell(shop(m1, m2), m1)
	m1.await("withdrawn", "$0 10.48.1.7 200ms", "[m2]")
	m2.Lost = true
	tell(shop(m1, m2), m1)
	if late := m1.as("withdrawn", "$0 10.48.1.7 1m"); late != "[]" {
		t.Errorf("it waited for the lost %s", late)
	}
	m2.Lost = false
	tell(shop(m1, m2), m1, m2)
	if late := m1.as("withdrawn", "$0 10.48.1.7 1m"); late != "[]" {
		t.Errorf("%s did not follow", late)
	}
}

//test:slow it starts processes
func TestProblemsAreNamed(t *testing.T) {
	m1, m2, _ := pair(t)
	squatter := m2.command("squat", "echo $$ >/run/squat.pid; exec $0")
	startReady(t, squatter)
	go squatter.Wait()
	must(t, os.WriteFile(m1.path("/run/clusterd/networks/broken.network"), []byte("{"), 0o644))
	tell(shop(m1, m2), m1, m2)
	m1.start()
	m2.start()
	m1.awaitDefinition(1440, 1)
	m1.await("status", "$0", "read network broken.network")
	must(t, m1.files().Drop("broken.network"))
	m1.awaitPath("no handshake with m2 at 192.0.2.2:7425: UDP port 7425 is blocked")
	m2.awaitPath("another program has UDP port 7425")
	m2.sh("! " + definition + " || exit 1; kill $(cat /run/squat.pid)")
	m1.awaitPath("")
	m2.await("status", "$0", "[]")
}
