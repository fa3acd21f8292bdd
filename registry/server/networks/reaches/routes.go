package reaches

import (
	"context"
	"net/netip"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/network/reach"
	"github.com/clusterd/clusterd/registry/server/handler"
)

// Local sends packets from this machine. The zero value sends none.
type Local struct {
	Measure  func(context.Context) (reach.Report, error)
	CallBack func(context.Context, reach.Callback) (reach.Called, error)
}

// Locator returns the machine that has an address.
type Locator = func(address string) (registry.MachineID, bool)

// Routes binds the calls. machineAt may be nil.
func Routes(local Local, machineAt Locator) []handler.Route {
	return []handler.Route{
		handler.JSON(reach.MeasureCall, func(r *handler.Request, _ api.None) (*reach.Report, error) {
			if local.Measure == nil {
				return nil, control.RunsNothing()
			}
			report, err := local.Measure(r.Context())
			return &report, err
		}),
		handler.JSON(reach.CallbackCall, func(r *handler.Request, c reach.Callback) (*reach.Called, error) {
			if local.CallBack == nil {
				return nil, control.RunsNothing()
			}
			from, _ := netip.ParseAddr(r.Caller.From) // a local caller has no address
			if !c.Address.IsValid() {
				return &reach.Called{From: from.Unmap()}, nil
			}
			if err := check(c, r.Caller, machineAt); err != nil {
				return nil, err
			}
			called, err := local.CallBack(r.Context(), c)
			return &called, err
		}),
	}
}

// check keeps a machine from scanning other hosts through this one.
func check(c reach.Callback, caller control.Caller, machineAt Locator) error {
	if n := len(c.TCP) + len(c.UDP); n > reach.PortsMax {
		return api.BadRequest("call back at %d ports: the most is %d", n, reach.PortsMax)
	}
	from, _ := netip.ParseAddr(caller.From) // a local caller has no address
	isOwn := from.Unmap() == c.Address
	if !isOwn && machineAt != nil { // a machine with several addresses may call from another
		id, known := machineAt(c.Address.String())
		isOwn = known && string(id) == caller.ID.Name
	}
	if !isOwn || !c.Address.IsGlobalUnicast() {
		return api.BadRequest("call back at %s: that is not the caller's address in the cluster", c.Address)
	}
	return nil
}
