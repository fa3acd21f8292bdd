package machinecmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
)

// leftoversOf returns what the user still has to do after the removal of a machine. It is called before
// the removal, while the cluster knows the machine. Advice is no reason to fail, so errors are dropped.
func leftoversOf(ctx context.Context, client *api.Client, m api.Machine) []string {
	state, _ := rpc.Do(ctx, client, ingress.ShowCall, api.None{})
	list, _ := client.MachinesUncounted(ctx)
	return leftovers(m, list.Machines, state)
}

func leftovers(m api.Machine, all []api.Machine, state ingress.State) (notes []string) {
	name := m.Called()
	for _, served := range state.Machines {
		if served.Machine != m.ID || len(state.Settings.Addresses) > 0 {
			continue
		}
		for _, ip := range served.Addresses {
			isReused := func(o ingress.Machine) bool { return o.Machine != m.ID && slices.Contains(o.Addresses, ip) }
			if !slices.ContainsFunc(state.Machines, isReused) {
				notes = append(notes, fmt.Sprintf("delete the DNS records that lead to %s; clusterctl ingress dns lists those to keep", ip))
			}
		}
	}
	notes = append(notes, fmt.Sprintf("%s keeps clusterd's services, its data, and the firewall's rules for %s and %s; to remove them: clusterctl help systems",
		name, firewall.Cluster().Name, firewall.Ingress().Name))
	others := slices.DeleteFunc(slices.Clone(all), func(o api.Machine) bool { return o.ID == m.ID })
	if len(others) == 2 && others[0].Member && others[1].Member {
		notes = append(notes, "with two control machines, the cluster survives the loss of neither; add a third machine, or run: clusterctl machine demote --keep-copy "+others[1].Called())
	}
	return notes
}
