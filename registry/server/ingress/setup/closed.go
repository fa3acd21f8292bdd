package setup

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/records"
)

// markClosed sets Down for the machines whose ports are closed, if DNS records can lead to one whose
// ports are open. A fault alone is not enough: a firewall that admits only a CDN looks closed everywhere.
func markClosed(state *ingress.State, recordOf func(registry.MachineID) *registry.Machine) {
	listed := map[string]bool{}
	for _, r := range records.For(*state, nil).Records {
		listed[r.Machine] = true
	}
	isOpen := func(m ingress.Machine) bool {
		return listed[m.Hostname] && !records.HasClosedPorts(recordOf(m.Machine))
	}
	if !slices.ContainsFunc(state.Machines, isOpen) {
		return
	}
	var closed []string
	for i, m := range state.Machines {
		if listed[m.Hostname] && records.HasClosedPorts(recordOf(m.Machine)) {
			state.Machines[i].Down = true
			closed = append(closed, m.Hostname)
		}
	}
	if len(closed) > 0 {
		state.Warnings = append(state.Warnings, "port 80 or 443 is closed on "+some(closed)+"; see clusterctl status")
	}
}
