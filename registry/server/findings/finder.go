package findings

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
)

// Finder lists problems.
type Finder struct {
	Whole    *control.Env
	Seen     *control.Env    // what the caller sees of the cluster
	Subjects []handler.Route // the API's other routes, for that caller
}

// Route answers [attention.Call].
func (f Finder) Route() handler.Route {
	return handler.JSON(attention.Call, func(r *handler.Request, _ api.None) (*attention.Report, error) {
		report, err := f.Find(r.Context(), r.Caller, r)
		return &report, err
	})
}

// Turn bounds how many callers go through all units at once.
type Turn interface {
	AwaitListTurn() error
	EndTurn()
}

// Find returns the problems that a caller may see.
func (f Finder) Find(ctx context.Context, who control.Caller, turn Turn) (attention.Report, error) {
	whole, err := f.Whole.Recent(ctx)
	if err != nil {
		return attention.Report{}, err
	}
	ctx = handler.WithSnapshot(ctx, whole)
	p, err := f.Seen.Recent(ctx)
	if err == nil {
		err = turn.AwaitListTurn()
	}
	if err != nil {
		return attention.Report{}, err
	}
	cluster := attention.Cluster{Stale: whole.Stale, Now: p.Now}
	cluster.Units = func(yield func(api.Unit) bool) {
		defer turn.EndTurn() // some subjects go on to wait for other machines
		unitstatus.Of(p).List(nil)(yield)
	}
	if api.MachinesCall.Allow.Has(who.ID.Role) {
		cluster.Machines = p.AllMachines(nil)
	}
	return attention.Evaluate(ctx, cluster, api.Within("this control machine", subjects{f.Subjects, who})), nil
}

// subjects answers calls without parameters in their paths.
type subjects struct {
	routes []handler.Route
	caller control.Caller
}

// ServeHTTP implements http.Handler.
func (s subjects) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := s.answer(w, r); err != nil {
		problem := api.ProblemOf(err)
		w.WriteHeader(problem.Status)
		_ = json.NewEncoder(w).Encode(api.Error{Error: problem.Body()}) // into memory
	}
}

func (s subjects) answer(w http.ResponseWriter, r *http.Request) error {
	i := slices.IndexFunc(s.routes, func(route handler.Route) bool {
		return route.Method == r.Method && api.PathPrefix+route.Path == r.URL.Path
	})
	if i < 0 {
		return api.NotFound("%s%s", r.URL.Path, api.NoSuchPath)
	}
	route := s.routes[i]
	if !route.Allow.Has(s.caller.ID.Role) {
		return api.Refused("%s %s: refused to %s; it requires role %s", route.Method, route.Path, s.caller, route.Allow)
	}
	return route.Handle(&handler.Request{Request: r, Writer: w, Media: route.Media, Caller: s.caller})
}
