package apply

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/simulation"
	"github.com/clusterd/clusterd/registry/volume/forecast"
	"github.com/clusterd/clusterd/unit"
)

// Foresee asks the engine what would come of a scenario.
type Foresee func(context.Context, api.Foreseen) (api.Prospect, error)

// foreseeMax is how long a warning may delay a change.
const foreseeMax = 2 * time.Second

// machines makes the Foresee of the change's Pair. The engine is asked once, and only on demand.
func (foresee Foresee) machines(ctx context.Context, p *status.Snapshot, s api.Scenario, change forecast.Change) func(unit.Name) string {
	moves := sync.OnceValue(func() []api.Move {
		f, err := simulation.Of(p).Foresee(s)
		if err != nil || foresee == nil {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, foreseeMax)
		defer cancel()
		prospect, _ := foresee(ctx, f) // the forecast can do without
		return prospect.Moves
	})
	return func(name unit.Name) string {
		isBarred := func(u forecast.Unit) bool { return u.Name == name && registry.GrantOf(p.View, u.Set).GetWorkersOnly() }
		if slices.ContainsFunc(change.After, isBarred) { // a scenario's units are in no set
			return change.Pair.Other.Name
		}
		for _, m := range moves() {
			if m.Unit == name && len(m.To) == 1 {
				return p.Called(m.To[0])
			}
		}
		return ""
	}
}

// scenario has the steps for the engine. Units among needed run whatever their targets are.
func scenario(sent sentFiles, view registry.View, steps []step, needed []forecast.Unit) api.Scenario {
	isNeeded := map[unit.Name]bool{}
	for _, u := range needed {
		isNeeded[u.Name] = true
	}
	out := api.Scenario{Files: map[unit.Hash][]byte{}}
	for _, s := range steps {
		switch hash := unit.Hash(s.record.GetFile()); {
		case s.record == nil || s.name.IsTemplate():
		case isPlaced(s.record) || isNeeded[s.name]:
			if out.Files[hash] = sent[hash]; out.Files[hash] == nil {
				out.Files[hash] = view.File(hash)
			}
			out.Add = append(out.Add, api.Addition{Unit: s.name, File: hash})
		case isPlaced(registry.Lookup[registry.Unit](view, registry.UnitKey(s.name))):
			out.Remove = append(out.Remove, s.name)
		}
	}
	return out
}
