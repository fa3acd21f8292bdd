package units

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/unitcalls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
)

// MoveDryRun answers the dry run of a move.
type MoveDryRun struct {
	*control.Env
	// Foresee and Explain ask this machine's engine; nil: it has none.
	Foresee func(context.Context, api.ForeseenMove) (api.Prospect, error)
	Explain Explainer
}

// Routes is the route of [unitcalls.DryRunMoveCall].
func (d MoveDryRun) Routes() []handler.Route {
	return []handler.Route{handler.JSON(unitcalls.DryRunMoveCall, d.answer)}
}

func (d MoveDryRun) answer(r *handler.Request, request api.MoveRequest) (*api.Prospect, error) {
	name := unit.Name(r.PathValue("unit"))
	p, err := d.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	if _, _, err := planMove(p, name, request.Machine, r.Caller.Author()); err != nil {
		return nil, err
	}
	if d.Foresee == nil || d.Explain == nil {
		return nil, api.NoAnswer("move %s: this machine runs no engine", name)
	}
	if err := r.AwaitListTurn(); err != nil { // the engine copies all units for it
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), explainMax)
	defer cancel()
	to, _ := p.Find(request.Machine) // planMove has found it
	prospect, err := d.Foresee(ctx, api.ForeseenMove{VolumePlan: api.VolumePlan{Move: []unit.Name{name}}, To: to})
	if err != nil {
		return nil, err
	}
	arrives := func(m api.Move) bool { return m.Unit == name && slices.Contains(m.To, to) }
	if u, _ := unitstatus.Of(p).Get(name); u.On(to) != nil || slices.ContainsFunc(prospect.Moves, arrives) {
		return &prospect, nil
	}
	explanation, err := d.Explain(ctx, name, nil, 0)
	if err != nil {
		return nil, err
	}
	reasons := reasonsAgainst(explanation, to)
	waits := slices.ContainsFunc(prospect.Pending, func(w api.WouldDefer) bool { return w.Unit == name })
	if len(reasons) == 0 && waits { // as for MinAvailable=; the cluster would accept the move
		return &prospect, nil
	}
	why := cmp.Or(strings.Join(reasons, "\n  "), "its present machine may still run it")
	message := fmt.Sprintf("move %s: %s can't take it, and nothing was changed:\n  %s", name, p.Called(to), why)
	return nil, &api.Problem{Status: http.StatusConflict, Exit: api.ExitUnplaced, Message: message}
}

func reasonsAgainst(e api.Explanation, machine registry.MachineID) (details []string) {
	for _, m := range e.Machines {
		if m.Machine != machine {
			continue
		}
		for _, reason := range m.Reasons {
			details = append(details, reason.Detail)
		}
	}
	return details
}
