package strictness

import (
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	calls "github.com/clusterd/clusterd/registry/calls/strict"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/strict"
)

type handlers struct {
	*handler.Env
	*handler.Writer
}

// Routes are the calls about the switch.
func Routes(e *handler.Env, w *handler.Writer) []handler.Route {
	h := handlers{e, w}
	return []handler.Route{handler.JSON(calls.GetCall, h.get), handler.JSON(calls.SetCall, h.set)}
}

func (h handlers) get(r *handler.Request, _ api.None) (*calls.State, error) {
	p, err := h.Recent(r.Context())
	if err != nil {
		return nil, err
	}
	state := &calls.State{Strict: registry.IsStrict(p.View)}
	if record := registry.Lookup[registry.Strict](p.View, registry.StrictKey); record != nil {
		state.Since = time.UnixMilli(record.SinceUnixMs)
	}
	return state, nil
}

func (h handlers) set(r *handler.Request, asked calls.Switch) (*calls.Plan, error) {
	var change transaction
	var plan calls.Plan
	_, err := h.Update(r.Context(), func(p *status.Snapshot) ([]registry.Guard, []registry.Op, error) {
		plan, change = planSwitch(p, asked.Strict, r.Caller.Author())
		if asked.DryRun {
			return nil, nil, nil
		}
		return change.guards, change.ops, nil
	})
	if err != nil {
		return nil, err
	}
	if asked.DryRun || !plan.Changes {
		r.Audit.Skip = true
	} else {
		r.Audit.Add("strict", asked.Strict)
	}
	return &plan, nil
}

type transaction struct {
	guards []registry.Guard
	ops    []registry.Op
}

func planSwitch(p *status.Snapshot, wanted bool, who string) (calls.Plan, transaction) {
	plan := calls.Plan{Changes: wanted != registry.IsStrict(p.View), Rules: []calls.Rule{}}
	if !plan.Changes {
		return plan, transaction{}
	}
	change := transaction{guards: []registry.Guard{p.View.Unchanged(registry.StrictKey)}}
	if !wanted {
		change.ops = []registry.Op{{Delete: registry.Single(registry.StrictKey)}}
		return plan, change
	}
	record := &registry.Strict{SinceUnixMs: p.Now.UnixMilli(), Who: who, EarlierAllows: strict.EarlierAllows(p)}
	change.ops = []registry.Op{{Key: registry.StrictKey, Value: registry.Encode(record)}}
	plan.Rules = strict.Rules(p)
	return plan, change
}
