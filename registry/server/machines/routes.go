package machines

import (
	"context"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server/route"
)

// Meter measures the machine that the API runs on.
type Meter interface {
	// Usage says what the machine and its units use.
	Usage(ctx context.Context) (api.Usage, error)
}

type handlers struct {
	Remover
	meter Meter
}

// Routes are the calls about machines. The meter is nil on a machine without units.
func Routes(remover Remover, meter Meter) []route.Route {
	h := handlers{remover, meter}
	return []route.Route{
		route.Status(h.Env, api.MachinesCall),
		route.Status(h.Env, api.MachineUnitsCall),
		route.JSON(api.RemoveMachineCall, h.removeMachine),
		route.Action(api.SetMachineCall, h.setMachine),
		route.Action(api.ConfirmDeadCall, h.confirmDead),
		route.Action(api.PromoteCall, h.choose(registry.Choice_PROMOTED)),
		route.Action(api.DemoteCall, h.choose(registry.Choice_DEMOTED)),
		route.Action(api.RebootCall, h.orderReboots),
		route.Action(api.CancelRebootsCall, h.cancelReboots),
		route.Action(api.DryRunRebootCall, h.dryRunReboots),
		route.JSON(api.UsageCall, h.usage),
		route.JSON(api.LocalUsageCall, h.localUsage),
	}
}
