package volumes

import (
	"net/http"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/unit"
)

// dataProblemsRoute answers api.DataProblemsCall.
func dataProblemsRoute(e *control.Env) handler.Route {
	call := rpc.Of(api.DataProblemsCall)
	route := handler.Status(e, call, func(p *status.Snapshot, r *http.Request) (*api.DataProblems, error) {
		return dataProblems(e, p, unit.Name(r.URL.Query().Get("unit"))), nil
	})
	ofAllUnits := func(p *status.Snapshot) (*api.DataProblems, error) { return dataProblems(e, p, ""), nil }
	route.Read = handler.StatusQuery(e, call, ofAllUnits).Read
	return route
}

// dataProblems also tells a deployer, whose view has no datasets, that its answers lack a standby.
func dataProblems(e *control.Env, p *status.Snapshot, of unit.Name) *api.DataProblems {
	list := volumestatus.DataProblems(p, of)
	own := e.Scope()
	if own == nil {
		return list
	}
	list.Coverage = nil // it would take all volumes for ones without backups
	for _, problem := range own.ConfirmProblems(p) {
		if of == "" || slices.Contains(problem.Units, of) {
			list.Copies = append(list.Copies, problem)
		}
	}
	return list
}
