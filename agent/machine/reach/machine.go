package reach

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/clusterd/clusterd/agent/ingress"
	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/agent/machine/reach/pathtest"
	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/dump"
	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/agent/network/own"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	calls "github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/registry/network/reach"
)

const (
	peersAsked = 3               // for one that calls back
	greetMax   = 2 * time.Second // for each of them
	tcpMax     = 32              // ports of TCP routes
	tryMax     = 30 * time.Second
)

// Machine is this machine, as clusterd can measure it. All fields are required.
type Machine struct {
	Address netip.Addr
	// Private is what NAT translates Address to; zero: an interface has Address.
	Private netip.Addr
	// Ports are clusterd's own. A TCP port counts while it listens.
	Ports []firewall.Port
	// IsCalled says whether the proxies of other machines may call units of this one.
	IsCalled func() bool
	// TCPRoutes returns the ports that this machine's proxy has for them.
	TCPRoutes func() calls.TCPPorts
	// Peers returns the APIs of other machines: those that are alive, and any others.
	Peers func() (alive, others []netip.AddrPort)
	TLS   func() *tls.Config
	// Program is the command that calls [pathtest.Serve].
	Program []string
	Log     *slog.Logger
}

// order lists the ports that are in use now.
func (m *Machine) order() pathtest.Order {
	o := pathtest.Order{Address: m.Address, Private: m.Private, Cluster: append(slices.Clone(m.Ports), firewall.Port{Number: registry.CopiesPort, Protocol: "tcp"})}
	if networks, _ := network.Overlays.List(); len(networks) > 0 { // clusterd-overlay.service reports the error
		o.Cluster = append(o.Cluster, firewall.Port{Number: overlay.Port, Protocol: "udp"})
	}
	if _, err := os.Stat(ingress.ControlSocket); err == nil {
		o.Ingress = firewall.Ingress().Ports
	}
	serves := func(a netip.Addr) bool { return a.IsUnspecified() || a.Unmap() == o.ArrivesAt() }
	listeners := ingress.AllListeners(0)
	unused := func(p firewall.Port) bool {
		return p.Protocol == "tcp" && !slices.ContainsFunc(listeners[p.Number], serves)
	}
	o.Cluster, o.Ingress = slices.DeleteFunc(o.Cluster, unused), slices.DeleteFunc(o.Ingress, unused)
	if m.IsCalled() {
		o.Backends = slices.DeleteFunc([]firewall.Port{{Number: calls.BackendsPort, Protocol: "tcp"}}, unused)
	}
	tcp := m.TCPRoutes()
	for _, number := range tcp.Listening[:min(len(tcp.Listening), tcpMax)] {
		port := firewall.Port{Number: number, Protocol: "tcp"}
		if slices.Contains(tcp.Public, number) {
			o.PublicTCP = append(o.PublicTCP, port)
		} else {
			o.GuardedTCP = append(o.GuardedTCP, port)
		}
	}
	return o
}

// Shape describes the ports, links and networks. One more container on a network doesn't change it.
// Errors are a part of it, so that their end leads to a measurement.
func (m *Machine) Shape() string {
	alive, _ := m.Peers()
	addresses, _, addressErr := own.List()
	links, linkErr := dump.Consistent(netlink.LinkList)
	parts := []string{fmt.Sprint(m.order(), len(alive) > 0, addressErr, linkErr), pathtest.NetworksInUse()}
	for _, a := range addresses {
		parts = append(parts, a.Prefix.String())
	}
	for _, link := range links {
		switch a := link.Attrs(); {
		case strings.HasPrefix(a.Name, network.CablePrefix) && a.MasterIndex == 0:
			parts = append(parts, "unplugged "+a.Name)
		case link.Type() != "veth":
			parts = append(parts, fmt.Sprint(a.Name, a.Flags&net.FlagUp, a.MTU, a.MasterIndex))
		}
	}
	return strings.Join(parts, "\n")
}

// Try measures once.
func (m *Machine) Try(ctx context.Context, round int) (reach.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, tryMax)
	defer cancel()
	alive, others := m.Peers()
	if round < len(alive) {
		alive = slices.Concat(alive[round:], alive[:round])
	}
	witness, peer, witnessErr := m.findWitness(ctx, slices.Concat(alive, others))
	if witness != nil {
		defer witness.Close()
	}
	o := m.order()
	o.Peer = peer
	o.Unknown = api.ExitCode(witnessErr) == api.ExitUsage
	if witness != nil || o.Unknown {
		o.SeenAs = m.seenAs(ctx, peer)
	} else if peer.IsValid() {
		o.LosesLarge = losesLargePackets(ctx, peer, m.TLS(), greetMax)
	}
	return m.runTrial(ctx, o, func(c reach.Callback) (reach.Called, error) {
		if witness == nil {
			return reach.Called{}, witnessErr
		}
		ctx, cancel := context.WithTimeout(ctx, pathtest.CallMax+2*greetMax)
		defer cancel()
		return rpc.Do(ctx, witness, reach.CallbackCall, c)
	})
}

// findWitness returns a machine that calls back. If none does, the address is the first peer's.
func (m *Machine) findWitness(ctx context.Context, peers []netip.AddrPort) (_ *api.Client, at netip.AddrPort, first error) {
	for _, peer := range peers[:min(len(peers), peersAsked)] {
		client, err := m.greet(ctx, peer)
		if err == nil {
			return client, peer, nil
		}
		if first == nil {
			at, first = peer, err
		}
	}
	return nil, at, first
}

// seenAs returns the source of this machine's calls at a peer, if that is none of its addresses.
func (m *Machine) seenAs(ctx context.Context, peer netip.AddrPort) netip.Addr {
	client, err := api.Dial("https://"+peer.String(), m.TLS())
	if err != nil {
		return netip.Addr{}
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, greetMax)
	defer cancel()
	called, _ := rpc.Do(ctx, client, reach.CallbackCall, reach.Callback{}) // a failure leaves no address
	if called.From == m.Address || machine.Has(called.From) {
		return netip.Addr{}
	}
	return called.From
}

func (m *Machine) greet(ctx context.Context, peer netip.AddrPort) (*api.Client, error) {
	client, err := api.Dial("https://"+peer.String(), m.TLS())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, greetMax)
	defer cancel()
	if _, err := rpc.Do(ctx, client, reach.CallbackCall, reach.Callback{Address: m.Address}); err != nil {
		client.Close()
		return nil, err
	}
	return client, nil
}
