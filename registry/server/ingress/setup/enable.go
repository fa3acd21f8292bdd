package setup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/exposure"
	"github.com/clusterd/clusterd/registry/ingress/signing"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/ingress/certificates"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
)

// Apply changes units, with all checks.
type Apply func(*handler.Request, api.Apply) (*api.Applied, error)

type handlers struct {
	*control.Env
	writer    *control.Writer
	remote    *control.Remote
	apply     Apply
	local     ingress.Local
	authority *pki.Authority
}

// Routes are the calls that enable, disable and describe the ingress.
func Routes(e *control.Env, w *control.Writer, remote *control.Remote, apply Apply, local ingress.Local, authority *pki.Authority) []handler.Route {
	h := handlers{e, w, remote, apply, local, authority}
	return []handler.Route{
		handler.JSON(ingress.EnableCall, h.enable),
		handler.Action(ingress.DisableCall, h.disable),
		handler.Action(ingress.RestoreCall, h.restore),
		handler.JSON(ingress.ShowCall, h.show),
		handler.JSON(ingress.LocalProxyCall, h.localProxy),
		handler.JSON(ingress.LocalPortsCall, h.localPorts),
	}
}

func recordOf(p *status.Snapshot) *registry.Ingress {
	return registry.Lookup[registry.Ingress](p.View, registry.IngressKey)
}

func (h handlers) enable(r *handler.Request, s ingress.Settings) (*ingress.State, error) {
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	before, next := describe(p, recordOf(p)), cmp.Or(recordOf(p), &registry.Ingress{})
	if err := setRecord(next, p, s); err != nil {
		return nil, err
	}
	if _, _, err := admitDNS01(p, next); err != nil { // before anything changes, and again in the transaction
		return nil, err
	}
	state := describe(p, next)
	if len(state.Machines) == 0 {
		return nil, api.BadRequest("no machine is selected; see clusterctl list-machines")
	}
	if unable := unableToHold(p, state); len(unable) == len(state.Machines) {
		return nil, api.BadRequest("no ingress machine can have the floating address: %s; name a link that ip address shows there", some(unable))
	}
	if err := checkHolder(before, state); err != nil {
		return nil, err
	}
	unasked, err := h.checkPorts(r.Context(), p, state.Machines, next.Ports())
	if err != nil {
		return nil, err
	}
	uncheckedTCP, err := h.checkTCPRoutes(r.Context(), p, next)
	if err != nil {
		return nil, err
	}
	state.Warnings = append(state.Warnings, uncheckedTCP...)
	// The unit comes first, because its checks may refuse an address.
	if err := h.setAddressUnit(r, p, next); err != nil {
		return nil, err
	}
	state.Warnings = append(state.Warnings, unasked...)
	isNewProxy := func(proxy netip.Prefix) bool { return !slices.Contains(before.Settings.TrustedProxies, proxy) }
	if slices.ContainsFunc(state.Settings.TrustedProxies, isNewProxy) {
		state.Warnings = append(state.Warnings, exposure.TrustedProxyDuty)
	}
	for _, e := range signing.LimitOf(p.View).Excludes(next, certificates.RoutedUnits(p.View)) {
		state.Warnings = append(state.Warnings, e.String())
	}
	unsigned := signing.UnsignedWildcards(next, certificates.RoutedUnits(p.View))
	state.Warnings = append(state.Warnings, slices.Sorted(maps.Values(unsigned))...)
	return state, h.write(r, next)
}

func (h handlers) disable(r *handler.Request, _ api.None) error {
	p, err := h.Fresh(r.Context())
	if err == nil {
		err = h.setAddressUnit(r, p, nil)
	}
	if err == nil {
		err = h.write(r, nil)
	}
	return err
}

// checkPorts refuses the machines on which a unit or a program has a port of the ingress. It
// returns a warning for those that could not be asked.
func (h handlers) checkPorts(
	ctx context.Context, p *status.Snapshot, machines []ingress.Machine, ports registry.IngressPorts,
) (warnings []string, err error) {
	var taken, unasked []string
	for i, answer := range h.askFor(ctx, p, machines, ports) {
		m := machines[i]
		if name, port, has := unitWithPort(p, m.Machine, ports); has {
			taken = append(taken, fmt.Sprintf("%s has port %d on %s", name, port, m.Hostname))
		} else if len(answer.Taken) > 0 {
			taken = append(taken, fmt.Sprintf("a program listens on port %d of %s", answer.Taken[0], m.Hostname))
		} else if answer.err != nil {
			unasked = append(unasked, m.Hostname)
		}
	}
	if len(taken) > 0 {
		return nil, api.Conflict("%s; free ports %d and %d there, or choose other machines with --machines, or other ports with --local-ports",
			some(taken), ports.Numbers()[0], ports.Numbers()[1])
	}
	if len(unasked) > 0 {
		warnings = []string{"the ports were not checked on machines that gave no answer: " + some(unasked) + "; see clusterctl ingress show when they are back"}
	}
	return warnings, nil
}

// unitWithPort finds a unit on a machine that has a port of the ingress.
func unitWithPort(p *status.Snapshot, m registry.MachineID, wanted registry.IngressPorts) (unit.Name, uint16, bool) {
	for _, name := range unitstatus.Of(p).On(m) {
		file := registry.Lookup[registry.Assignment](p.View, registry.AssignmentKey(m, name)).GetFile()
		ports := p.Files.About(p.View, unit.Hash(file), name).Ports()
		for _, port := range wanted.Numbers() {
			if slices.ContainsFunc(ports, unit.Port{Protocol: "tcp", Number: port, Last: port}.Clashes) {
				return name, port, true
			}
		}
	}
	return "", 0, false
}

// some lists the first few.
func some(all []string) string {
	const shown = 5
	if len(all) > shown {
		return fmt.Sprintf("%s, and %d more", strings.Join(all[:shown], ", "), len(all)-shown)
	}
	return strings.Join(all, ", ")
}
