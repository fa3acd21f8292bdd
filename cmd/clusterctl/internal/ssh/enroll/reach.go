package enroll

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/portcheck"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
)

// moment says when a path is tried.
type moment int

const (
	beforeChanges moment = iota
	afterFirewall        // the plan opens the firewall at its end, with the package's files
)

// TryPaths tries the paths between the machines that no step of the plan has to open. It changes nothing.
func (p *Plan) TryPaths(ctx context.Context, cluster Cluster, progress Progress) error {
	return p.tryPaths(ctx, cluster, progress, beforeChanges)
}

func (p *Plan) tryPaths(ctx context.Context, cluster Cluster, progress Progress, when moment) error {
	paths := p.paths(cluster)[when]
	if len(paths) == 0 {
		return nil
	}
	for _, c := range p.entering() {
		progress.Step(c.Machine, "try the paths to the other machines")
		defer progress.Step(c.Machine, "")
	}
	err := portcheck.Try(ctx, paths, firewall.Cluster().Ports)
	if _, isClosed := errors.AsType[*portcheck.ClosedError](err); isClosed {
		return fmt.Errorf("%w\nor choose other addresses with --address", err)
	}
	return err
}

// neededPorts are the TCP ports of a new machine that its membership and the ingress depend on. doctor
// tries the others later.
func (p *Plan) neededPorts() []firewall.Port {
	needed := firewall.Cluster().Ports[:4] // the API, the gate, etcd and gossip
	if p.Worker {
		needed = needed[:1]
	}
	return append(needed, firewall.Port{Number: ingress.BackendsPort, Protocol: "tcp"})
}

// paths lead from each new machine to the live members and to the next few new machines, and back from
// the control machines.
func (p *Plan) paths(cluster Cluster) map[moment][]portcheck.Path {
	const peersMax = 4
	entering := p.entering()
	var ends []*portcheck.Machine
	for _, c := range entering {
		ends = append(ends, portcheck.OverSSH(c.Hostname, c.Shell))
	}
	paths := map[moment][]portcheck.Path{}
	toNew := func(from *portcheck.Machine, i int) {
		when := beforeChanges
		if !p.KeepFirewall && len(entering[i].Firewalls) > 0 {
			when = afterFirewall
		}
		for _, port := range p.neededPorts() {
			address := netip.AddrPortFrom(entering[i].address.public, port.Number)
			paths[when] = append(paths[when], portcheck.Path{From: from, To: ends[i], Address: address})
		}
	}
	for i, end := range ends {
		for next := 1; next < min(len(ends), peersMax+1); next++ {
			toNew(end, (i+next)%len(ends))
		}
	}
	for _, m := range p.Listed {
		if m.State != api.StateAlive {
			continue
		}
		run := func(ctx context.Context, script string) (string, error) { return cluster.Run(ctx, m.ID, script) }
		member := &portcheck.Machine{Name: m.Hostname, Run: run}
		for i, end := range ends {
			for _, address := range calledAt(m) {
				path := portcheck.Path{From: end, To: member, Address: address}
				paths[beforeChanges] = append(paths[beforeChanges], path)
			}
			if m.Gate != "" {
				toNew(member, i)
			}
		}
	}
	return paths
}

// calledAt returns the addresses of a member that a new machine must reach.
func calledAt(m api.Machine) (all []netip.AddrPort) {
	for _, text := range []string{m.API, m.Gate} {
		if address, err := netip.ParseAddrPort(text); err == nil && m.Gate != "" {
			all = append(all, address)
		}
	}
	if ip := addressOf(m); ip.IsValid() {
		all = append(all, netip.AddrPortFrom(ip, ingress.BackendsPort))
	}
	return all
}
