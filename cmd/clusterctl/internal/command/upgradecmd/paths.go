package upgradecmd

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/remote"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/portcheck"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
)

var backendsPort = firewall.Port{Number: ingress.BackendsPort, Protocol: "tcp"}

// tryIngressPaths refuses a cluster in which the ingress can't call another machine encrypted. It never
// calls one in plain text, so its visitors would get errors.
func tryIngressPaths(ctx context.Context, client *api.Client, all []api.Machine, p plan) error {
	if len(all) < 2 || len(p.steps) == 0 {
		return nil
	}
	state, err := rpc.Do(ctx, client, ingress.ShowCall, api.None{})
	if err != nil || !state.Enabled {
		return err
	}
	err = portcheck.Try(ctx, ingressPaths(client, all, state.Machines, p.machines()), []firewall.Port{backendsPort})
	if _, isClosed := errors.AsType[*portcheck.ClosedError](err); isClosed {
		return fmt.Errorf("the ingress needs %v to reach the units of other machines:\n%w", backendsPort, err)
	}
	return err
}

// ingressPaths lead from each ingress machine to each other machine. Machines that are down are left out.
func ingressPaths(client *api.Client, all []api.Machine, proxies []ingress.Machine, chosen []machine) []portcheck.Path {
	var sources []*portcheck.Machine
	var targets []portcheck.Path
	for _, m := range all {
		end, listens := endOf(client, m, chosen)
		ip, err := netip.ParseAddr(m.Address)
		if end == nil || err != nil {
			continue
		}
		address := netip.AddrPortFrom(ip, backendsPort.Number)
		targets = append(targets, portcheck.Path{To: end, Address: address, Listens: listens})
		if slices.ContainsFunc(proxies, func(proxy ingress.Machine) bool { return proxy.Machine == m.ID }) {
			sources = append(sources, end)
		}
	}
	var paths []portcheck.Path
	for _, from := range sources {
		for _, path := range targets {
			if path.To != from {
				path.From = from
				paths = append(paths, path)
			}
		}
	}
	return paths
}

// endOf prefers the user's login, which also works while a machine's clusterd fails. It returns nil for a
// machine that is down.
func endOf(client *api.Client, m api.Machine, chosen []machine) (_ *portcheck.Machine, listens bool) {
	name := output.MachineName(m)
	for _, c := range chosen {
		if shell, isOpen := c.host.(sshHost); isOpen && c.ID == m.ID && c.unreached == nil {
			return portcheck.OverSSH(name, shell), c.facts.Listeners[backendsPort.String()] != ""
		}
	}
	if m.State != api.StateAlive {
		return nil, false
	}
	run := func(ctx context.Context, script string) (string, error) {
		return remote.RunScript(ctx, client, m.ID, script)
	}
	return &portcheck.Machine{Name: name, Run: run}, false
}
