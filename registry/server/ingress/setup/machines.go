package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/records"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"golang.org/x/sync/errgroup"
)

// askWait is how long all machines have for their answers.
const askWait = 5 * time.Second

// describe lists the machines that a record selects, by host name.
func describe(p *status.Snapshot, r *registry.Ingress) *ingress.State {
	state := &ingress.State{Enabled: r != nil, Settings: settingsOf(r), Machines: []ingress.Machine{}, Holder: holderOf(p, r), Stale: p.Stale}
	if r == nil {
		return state
	}
	var workers []string
	for _, m := range p.AllMachines(nil) {
		if record := p.Machine(m.ID).Record; r.Selects(m.ID, record, m.Metadata) {
			state.Machines = append(state.Machines, ingress.Machine{MachineName: api.MachineName{Machine: m.ID, Hostname: m.Hostname}, State: m.State,
				Down:      ingress.FaultOf(record) != "",
				Addresses: records.OfMachine(record)})
		} else if r.Metadata != "" && r.Matches(m.ID, false, m.Metadata) {
			workers = append(workers, m.Hostname)
		}
	}
	slices.SortStableFunc(state.Machines, func(a, b ingress.Machine) int { return cmp.Compare(a.Hostname, b.Hostname) })
	if unable := unableToHold(p, state); len(unable) > 0 {
		state.Warnings = append(state.Warnings, "the floating address can't move to all ingress machines: "+some(unable))
	}
	if len(workers) > 0 {
		state.Warnings = append(state.Warnings, "workers are ingress machines only if --machines names them, and not by their metadata: "+some(workers))
	}
	state.Warnings = append(state.Warnings, trustedContainers(p, state.Settings.TrustedProxies)...)
	state.Warnings = append(state.Warnings, untrustedFront(state.Settings)...)
	return state
}

func (h handlers) show(r *handler.Request, _ api.None) (*ingress.State, error) {
	p, err := h.Recent(r.Context())
	if err != nil {
		return nil, err
	}
	state := describe(p, recordOf(p))
	describeProvider(p, state)
	if r.URL.Query().Get("probe") != "yes" {
		return state, nil
	}
	asked := state.Machines[:min(len(state.Machines), ingress.AskedMax)]
	for i, answer := range h.ask(r.Context(), p, asked) {
		if p.Machine(asked[i].Machine).Reachable() { // otherwise its state says all
			asked[i].Problem = answer.problem(asked[i].Hostname)
			asked[i].Serving = asked[i].Problem == ""
			isNew := answer.Status == nil || answer.Status.Revision == 0 || answer.Moving
			asked[i].Starting = answer.err == nil && len(answer.Taken) == 0 && isNew
		}
		if answer.err == nil {
			asked[i].Down = answer.Fault() != ""
		}
	}
	markClosed(state, func(id registry.MachineID) *registry.Machine { return p.Machine(id).Record })
	if len(asked) < len(state.Machines) {
		state.Warnings = append(state.Warnings, fmt.Sprintf("only the proxies of the first %d machines were asked", len(asked)))
	}
	return state, nil
}

// answer is what a machine says of its proxy.
type answer struct {
	ingress.Proxy
	err error
}

func (a answer) problem(host string) string {
	switch {
	case a.err != nil:
		return fmt.Sprintf("it gave no answer: %v; see clusterctl status %s", a.err, host)
	case a.Fault() != "":
		return a.Fault().Explain(host)
	case a.Moving:
		return "its proxy still has its earlier ports; if that lasts, see clusterctl doctor"
	case a.Status.Silent > ingress.SilenceMax:
		return "its proxy hears no control machine, and serves the routes that it last knew; see clusterctl doctor"
	case a.Status.Unsaved != "" && a.Status.SavedIsStale:
		return "its proxy can't save its routes (" + a.Status.Unsaved + "), so earlier access rules may return at a reboot; repair its disk"
	case a.Status.Unsaved != "":
		return "its proxy serves, but can't save its routes (" + a.Status.Unsaved + "); free or repair its disk"
	}
	return ""
}

// ask asks machines about their proxies, side by side.
func (h handlers) ask(ctx context.Context, p *status.Snapshot, machines []ingress.Machine) []answer {
	return h.askFor(ctx, p, machines, recordOf(p).Ports())
}

// askFor is ask for the ports that the proxies are to have.
func (h handlers) askFor(
	ctx context.Context, p *status.Snapshot, machines []ingress.Machine, ports registry.IngressPorts,
) []answer {
	call := ingress.LocalProxyCall
	if ports.IsLocal() {
		call = rpc.With(call, "ports", fmt.Sprintf(portsQuery, ports[0], ports[1]))
	}
	ctx, cancel := context.WithTimeout(ctx, askWait)
	defer cancel()
	answers := make([]answer, len(machines))
	var asking errgroup.Group
	asking.SetLimit(ingress.AskedMax)
	for i, m := range machines {
		client, err := h.remote.Peer(p, m.Machine) // a snapshot is not for concurrent use
		if !p.Machine(m.Machine).Reachable() {
			err = errors.New("it is " + m.State)
		}
		asking.Go(func() error {
			switch a := &answers[i]; {
			case m.Machine == h.Machine:
				a.Proxy, a.err = h.proxyHere(ctx, ports)
			case err == nil:
				a.Proxy, a.err = rpc.Do(ctx, client, call, api.None{})
			default:
				a.err = err
			}
			return nil
		})
	}
	_ = asking.Wait() // the errors are in the answers
	return answers
}

func (h handlers) proxyHere(ctx context.Context, ports registry.IngressPorts) (out ingress.Proxy, err error) {
	if h.local.Proxy == nil {
		return out, control.RunsNothing()
	}
	return h.local.InspectFor(ctx, ports), nil
}
