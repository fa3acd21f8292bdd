package machinecmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/network/overlay"
)

// Starting asks for the proxy first, since the ingress brings networks to a machine.
func (c *addedCluster) Starting(ctx context.Context, on registry.MachineID) error {
	state, err := rpc.Do(ctx, c.client, rpc.With(ingress.ShowCall, "probe", "yes"), api.None{})
	if err != nil {
		return err
	}
	for _, m := range state.Machines {
		if m.Machine == on && m.Starting {
			return fmt.Errorf("ingress: %s", m.Problem)
		}
	}
	units, err := c.client.MachineUnits(ctx, on)
	if err != nil {
		return err
	}
	machines, err := c.Machines(ctx)
	if err != nil {
		return err
	}
	for _, u := range slices.DeleteFunc(units.Units, func(u api.Unit) bool { return !u.Overlay }) {
		network, _ := u.Name.Network()
		check, err := rpc.Do(ctx, c.client, rpc.With(rpc.At(overlay.CheckCall, string(network)), "machine", string(on)),
			api.None{})
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(check.Pairs, func(p overlay.Pair) bool { return isAwaited(p.Path, machines) }); i >= 0 {
			return fmt.Errorf("%s: %s", network, check.Pairs[i].Problem)
		}
	}
	return nil
}

// isAwaited reports whether a path carries nothing, although its other end is not known to be down.
func isAwaited(p overlay.Path, machines []api.Machine) bool {
	isDown := func(m api.Machine) bool { return m.ID == p.To && m.State != api.StateAlive }
	return p.RoundTrip == 0 && !slices.ContainsFunc(machines, isDown)
}
