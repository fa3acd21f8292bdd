package fences

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/unit"
)

// Routes are the calls for fences. A machine reports only of itself, and none of its text is logged.
func Routes(e *control.Env) []handler.Route {
	return []handler.Route{handler.Action(calls.ReportFenceCall, func(r *handler.Request, f calls.Fence) error {
		if len(f.Units) > calls.FencedUnitsMax {
			return api.BadRequest("report a fence: it has %d units; send at most %d at once", len(f.Units), calls.FencedUnitsMax)
		}
		for _, name := range f.Units {
			if _, err := unit.ParseName(string(name)); err != nil {
				return api.BadRequest("report a fence: %v", err)
			}
		}
		m := registry.MachineID(r.Caller.ID.Name)
		hostname := e.Cached().Called(m)
		for _, name := range f.Units {
			e.Log.Warn("unit fenced", "unit", name, "machine", m, "hostname", hostname, "reason", f.Reason(), registry.EventKey, registry.EventFenced)
		}
		return nil
	})}
}
