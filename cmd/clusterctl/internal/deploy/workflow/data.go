package workflow

import (
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/ingress/exposure"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
	"github.com/clusterd/clusterd/registry/volume/forecast"
	"github.com/clusterd/clusterd/unit"
)

// foreseeEffects asks the cluster what the plan does to data and routes. texts are those that it replaces.
func (a *attempt) foreseeEffects(ctx context.Context, texts map[unit.Hash][]byte) {
	seen := map[[2]unit.Hash]bool{}
	mayHaveEffects := func(s deploy.Step) bool {
		if s.Action == deploy.Keep || s.Action == deploy.Remove || s.Name.IsTemplate() {
			return s.Action == deploy.Remove
		}
		pair := [2]unit.Hash{s.Before, s.Hash}
		if seen[pair] {
			return false
		}
		seen[pair] = true
		if unit.MayHaveFrontend(s.Bytes) || unit.MayHaveFrontend(texts[s.Before]) {
			return true
		}
		if unprotect.MayHaveSecret(texts[s.Before]) || exposure.MayPublish(s.Bytes) {
			return true
		}
		return forecast.UnitOf(s.Name, s.Runs()) != nil || forecast.UnitOf(s.Name, deploy.NewFile(s.Name, "", texts[s.Before]).Runs()) != nil
	}
	if slices.ContainsFunc(a.plan, mayHaveEffects) {
		if result, err := a.check(ctx); err == nil { // a refusal comes again, below the plan
			a.checked = &result
		}
	}
}

// agreeToLosses settles the end of protections before a build or a secret has changed anything. Without
// a terminal and --yes, the plan is refused anyway.
func (a *attempt) agreeToLosses(ctx context.Context) error {
	mayGoOn := !a.options.DryRun && (a.options.Yes || output.IsTerminal(os.Stdin))
	if !mayGoOn || a.checked == nil || a.checked.Joins {
		return nil
	}
	if err := a.p.AgreeTo(ctx, a.checked.Unprotects); err != nil {
		return fmt.Errorf("apply: %w", a.adviseOnSet(err))
	}
	return nil
}

func (a *attempt) droppedGuards() []api.DroppedGuard {
	if a.env.Compose.Project == nil {
		return nil
	}
	return a.env.Compose.Project.DroppedGuards
}

// dataEffects are those that the cluster has foreseen. It doesn't know that a seed fills a new volume.
func (a *attempt) dataEffects() []api.DataEffect {
	if a.checked == nil {
		return nil
	}
	var effects []api.DataEffect
	for _, e := range a.checked.Data {
		unseeded := slices.DeleteFunc(slices.Clone(e.Volumes), a.provision.Seeds)
		saysEmpty := e.Kind == forecast.Empty || e.Kind == forecast.Replaced
		if !saysEmpty || len(unseeded) == len(e.Volumes) {
			effects = append(effects, e)
		} else if len(unseeded) > 0 {
			effects = append(effects, forecast.StartEmpty(unseeded))
		}
	}
	return effects
}
