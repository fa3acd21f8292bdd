package node

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/clusterd/clusterd/agent/machine/reach"
	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	measured "github.com/clusterd/clusterd/registry/network/reach"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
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
		TCPRoutes: d.tcpRoutes.Ports,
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
	known := d.savedPathFaults()
	if len(known) > 0 {
		d.setPathFaults(known)
	}
	monitor := reach.NewMonitor(m, known, d.setPathFaults, d.log)
	monitor.Measured = d.noteFirewall
	return monitor, nil
}

// pathFaultsFile, in RunDir, keeps a restart of clusterd from ending the faults for some seconds.
const pathFaultsFile = "paths.json"

func (d *daemon) savedPathFaults() (faults []api.PathFault) {
	text, err := os.ReadFile(filepath.Join(d.RunDir, pathFaultsFile))
	if err != nil || json.Unmarshal(text, &faults) != nil {
		return nil // the first measurement finds them again
	}
	return faults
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
	following.Go(func() { d.followMachines(ctx) })
	if os.Getenv("NOTIFY_SOCKET") != "" {
		d.monitor.Load().Run(ctx)
	}
	<-ctx.Done()
}

func (d *daemon) hintPaths() {
	if m := d.monitor.Load(); m != nil { // gossip begins first
		m.Hint()
	}
}

func (d *daemon) setPathFaults(faults []api.PathFault) {
	text, _ := json.Marshal(faults) // they are strings
	if err := atomicfile.Write(filepath.Join(d.RunDir, pathFaultsFile), text, 0o600); err != nil {
		d.log.Warn("closed network paths not saved for a restart", "error", err)
	}
	var records []*registry.PathFault
	for _, f := range faults {
		records = append(records, &registry.PathFault{Kind: f.Kind, What: f.What, Fix: f.Fix})
	}
	d.pathFaults.Store(&records)
	d.reportPathFaults()
}

func (d *daemon) noteFirewall(report measured.Report) {
	firewall := registry.Firewall_FIREWALL_ADMITS
	if report.DeniesByDefault {
		firewall = registry.Firewall_FIREWALL_DENIES
	}
	if d.firewall.Swap(int32(firewall)) != int32(firewall) {
		d.reportPathFaults()
	}
}

func (d *daemon) reportPathFaults() {
	if a := d.agent.Load(); a != nil {
		a.SetFirewall(registry.Firewall(d.firewall.Load()))
	}
	if a, faults := d.agent.Load(), d.pathFaults.Load(); a != nil && faults != nil {
		a.SetPathFaults(*faults)
	}
}
