package advice

import (
	"context"
	"net/http"

	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Explain asks an engine about a unit: as it is, or, with a file and the version of
// systemd that it needs, as it would be.
// Without an engine there is no answer.
func Explain(ctx context.Context, eng *engine.Engine, name unit.Name, src []byte, systemd int) (api.Explanation, error) {
	if err := decides(eng, "explain "+string(name)); err != nil {
		return api.Explanation{}, err
	}
	var e placement.Explanation
	known := false
	if src == nil {
		err := eng.Inspect(ctx, func(c *placement.Cluster) { e, known = c.ExplainUnit(name) })
		if err == nil && !known {
			err = api.NoAnswer("explain: the engine does not know %s yet; try again", name)
		}
		return explanation(e), err
	}
	would, err := engine.Prospective(name, src, systemd)
	if err != nil {
		return api.Explanation{}, &api.Problem{Status: http.StatusBadRequest, Exit: api.ExitUsage, Message: "explain: " + err.Error(), Err: err}
	}
	err = eng.Inspect(ctx, func(c *placement.Cluster) { e = c.ExplainAs(would) })
	if err != nil {
		return api.Explanation{}, err
	}
	return explanation(e), nil
}

// decides says why there is nothing to learn from an engine. While an engine
// decides nothing, what it knows is out of date.
func decides(eng *engine.Engine, what string) error {
	if eng == nil {
		return registry.ErrNoAnswer
	}
	if why := eng.Frozen(); why != "" {
		return api.Conflict("%s: units stay as they are, because the engine is paused: %s", what, why)
	}
	return nil
}

func explanation(e placement.Explanation) api.Explanation {
	out := api.Explanation{Unit: e.Unit, Overlay: e.Overlay, Pending: e.Pending, With: e.With}
	on := map[registry.MachineID]bool{}
	for _, id := range e.On {
		on[id] = true
	}
	for _, m := range e.Machines {
		name := api.MachineName{Machine: m.ID, Hostname: m.Hostname}
		if on[m.ID] {
			out.On = append(out.On, name)
		}
		reasons := api.MachineReasons{MachineName: name}
		for _, p := range m.Problems {
			reasons.Reasons = append(reasons.Reasons, api.Reason{Rule: p.Rule, Detail: p.Detail})
		}
		out.Machines = append(out.Machines, reasons)
	}
	for _, r := range e.Rules {
		out.Rules = append(out.Rules, api.RuleCount{Rule: r.Rule, Machines: r.Machines})
	}
	for _, q := range e.Quorums {
		out.Quorum = new(describeQuorum(q))
	}
	if e.Change != nil {
		out.Change = e.Change.String()
	}
	return out
}
