package setup

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/tcpports"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
	"github.com/clusterd/clusterd/unit"
)

// PortInspector asks ingress machines whether the ports of TCP routes are free.
type PortInspector struct {
	Here   registry.MachineID
	Local  ingress.Local
	Remote *control.Remote
}

// Machines is an apply.IngressMachines.
func (in PortInspector) Machines(
	ctx context.Context, p *status.Snapshot, ports []uint16,
) ([]tcpports.Machine, []string) {
	return in.machinesOf(ctx, p, recordOf(p), ports)
}

func (in PortInspector) machinesOf(
	ctx context.Context, p *status.Snapshot, settings *registry.Ingress, ports []uint16,
) (all []tcpports.Machine, warnings []string) {
	for _, m := range p.AllMachines(nil) {
		record := p.Machine(m.ID).Record
		if settings.Selects(m.ID, record, m.Metadata) {
			_, isControl := p.View.Get(registry.MemberKey(m.ID))
			own := registry.Lookup[registry.Settings](p.View, registry.SettingsKey(m.ID))
			metadata := registry.WithControl(registry.Selectable(record, own), isControl)
			all = append(all, tcpports.Machine{ID: m.ID, Hostname: m.Hostname, Metadata: metadata})
		}
	}
	if len(ports) == 0 {
		return all, nil
	}
	if unasked := in.ask(ctx, p, all, ports); len(unasked) > 0 {
		warnings = []string{"the ports of TCP routes were not checked on machines that gave no answer: " + some(unasked) +
			"; clusterctl status names a port that is taken there"}
	}
	return all, warnings
}

// ask fills in the machines' answers, and returns the names of those that gave none.
func (in PortInspector) ask(
	ctx context.Context, p *status.Snapshot, machines []tcpports.Machine, ports []uint16,
) (unasked []string) {
	ctx, cancel := context.WithTimeout(ctx, askWait)
	defer cancel()
	answered := make([]bool, len(machines))
	var asking errgroup.Group
	asking.SetLimit(ingress.AskedMax)
	for i, m := range machines {
		client, err := in.Remote.Peer(p, m.ID) // a snapshot is not for concurrent use
		isReachable := err == nil && p.Machine(m.ID).Reachable()
		asking.Go(func() error {
			if m.ID == in.Here && in.Local.Proxy != nil {
				machines[i].Ports = in.Local.InspectPorts(ctx, ports)
				answered[i] = true
			} else if isReachable {
				machines[i].Ports, err = rpc.Do(ctx, client, ingress.LocalPortsCall, ports)
				answered[i] = err == nil
			}
			return nil
		})
	}
	_ = asking.Wait() // answered has the outcomes
	for i, m := range machines {
		if !answered[i] {
			unasked = append(unasked, m.Hostname)
		}
	}
	return unasked
}

func (h handlers) localPorts(r *handler.Request, asked []uint16) (*ingress.MachinePorts, error) {
	if h.local.Proxy == nil {
		return nil, control.RunsNothing()
	}
	return new(h.local.InspectPorts(r.Context(), asked)), nil
}

// checkTCPRoutes refuses settings that bring the TCP routes to a machine where a port is taken, or that
// take away the floating address of a login port.
func (h handlers) checkTCPRoutes(
	ctx context.Context, p *status.Snapshot, next *registry.Ingress,
) (warnings []string, _ error) {
	facts := tcpports.Facts{HasFloating: len(next.Addresses) > 0}
	facts.Units = tcpports.NewReader(p.View.File).Stored(p.View, func(unit.Name) bool { return false })
	routes := tcpports.RoutesOf(facts.Units)
	if len(routes) == 0 {
		return nil, nil
	}
	var ports []uint16
	for _, r := range routes {
		ports = append(ports, r.Port)
	}
	facts.Machines, warnings = PortInspector{h.Machine, h.local, h.remote}.machinesOf(ctx, p, next, ports)
	if losesFloating := len(recordOf(p).GetAddresses()) > 0 && !facts.HasFloating; !losesFloating {
		present := ingressstatus.Machines(p)
		isPresent := func(m tcpports.Machine) bool { return slices.Contains(present, m.ID) }
		facts.Machines = slices.DeleteFunc(facts.Machines, isPresent)
	}
	for _, r := range routes {
		if refusal, _ := facts.Judge(r, func(name unit.Name) string { return string(name) }); refusal != "" {
			return nil, api.Conflict("%s of %s: %s", r, r.Unit, refusal)
		}
	}
	return warnings, nil
}
