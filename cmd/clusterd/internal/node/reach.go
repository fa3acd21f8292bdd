package node

import (
	"context"
	"crypto/tls"
	"net/netip"
	"os"
	"slices"
	"sync"

	"github.com/clusterd/clusterd/agent/machine/reach"
	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/registry/pki"
)

// newMonitor makes what measures this machine's network paths. It needs id, gossip and peers.
func (d *daemon) newMonitor() (*reach.Monitor, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	own, err := netip.ParseAddrPort(d.gossip.Addr())
	if err != nil {
		return nil, err
	}
	private, _ := netip.ParseAddr(d.id.Private) // most machines have none
	m := &reach.Machine{
		Address: own.Addr(), Private: private, Program: []string{self, "paths"}, Log: d.log,
		IsCalled:  func() bool { return d.proxy.RunsElsewhere() },
		TCPRoutes: d.proxyHost.tcpRoutes.Ports,
		TLS:       func() *tls.Config { return d.id.Credentials.ClientTLS(pki.Machine, pki.Control) },
		Peers: func() (alive, others []netip.AddrPort) {
			ownAPI := netip.AddrPortFrom(own.Addr(), uint16(d.APIPort))
			return otherAPIs(ownAPI, d.gossip.Members()), otherAPIs(ownAPI, slices.Concat(d.peers.APIs(), d.id.Snapshot().Around))
		},
	}
	for _, port := range []int{d.APIPort, d.GatePort, d.PeerPort, d.GossipPort} {
		m.Ports = append(m.Ports, firewall.Port{Number: uint16(port), Protocol: "tcp"})
	}
	m.Ports = append(m.Ports, firewall.Port{Number: own.Port(), Protocol: "udp"})
	known := d.paths.saved()
	if len(known) > 0 {
		d.paths.set(known)
	}
	monitor := reach.NewMonitor(m, known, d.paths.set, d.log)
	monitor.Measured = d.paths.noteFirewall
	return monitor, nil
}

// otherAPIs returns the APIs of the other machines at hostPorts. It begins after own, so that each
// machine asks a different one first.
func otherAPIs(own netip.AddrPort, hostPorts []string) []netip.AddrPort {
	all := []netip.AddrPort{own}
	for _, text := range hostPorts {
		if at, err := netip.ParseAddrPort(text); err == nil { // gossip has the address of a machine that goes by a name
			all = append(all, netip.AddrPortFrom(at.Addr(), own.Port()))
		}
	}
	slices.SortFunc(all, netip.AddrPort.Compare)
	all = slices.Compact(all)
	i := slices.Index(all, own)
	return slices.Concat(all[i+1:], all[:i])
}

// watchPaths measures if systemd has started clusterd: as in ensureServices, another starts no services.
func (d *daemon) watchPaths(ctx context.Context) {
	var following sync.WaitGroup
	defer following.Wait()
	admitter := portAdmitter{
		ports: clusterPorts(d.RunDir), id: d.id, gossip: d.gossip, changed: d.machinesChanged, log: d.log,
	}
	following.Go(func() { admitter.run(ctx) })
	if os.Getenv("NOTIFY_SOCKET") != "" {
		d.paths.monitor.Load().Run(ctx)
	}
	<-ctx.Done()
}
