package apply

import (
	"cmp"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/forecast"
)

// checkSettled keeps a deployer from superseding an operator's change that adds copies or backups.
// If the deployer's change failed, the engine would roll back both.
func (c *changeSet) checkSettled(p *status.Snapshot, set string, steps []step) error {
	wanted, fallback := operatorsRelease(p.View, set)
	supersedes := false
	for _, s := range steps {
		mayReplace := c.isRelease || s.bringsNew(p.View)
		old := registry.Lookup[registry.Unit](p.View, registry.UnitKey(s.name))
		if cmp.Or(old.GetSet(), s.result.GetSet()) != set || !mayReplace {
			continue
		}
		if wanted[s.name] == nil && isOperatorsUpdate(p.View, old) {
			wanted[s.name], fallback[s.name] = old, &registry.Unit{File: old.Rollout.Before.File}
		}
		differs := wanted[s.name] != nil && fileInForce(wanted[s.name]) != fileInForce(s.result)
		supersedes = supersedes || differs
	}
	if !supersedes || c.waits || registry.GrantOf(p.View, set).GetMayUnprotect() {
		return nil
	}
	files := dataFiles{c, p, map[string]deploy.File{}, map[string]bool{}}
	if lost := forecast.Reductions(files.placed(wanted.loaded()), files.placed(fallback.loaded())); len(lost) > 0 {
		return api.Conflict("application %s: an operator's change has not settled, so a failure of this one would %s; try again when that has ended", set, lost[0].What)
	}
	return nil
}

// operatorsRelease returns the units that an operator's release under way wants, and would go back to.
func operatorsRelease(view registry.View, set string) (wanted, fallback unitRecords) {
	wanted, fallback = unitRecords{}, unitRecords{}
	latest := apps.Latest(registry.Lookup[registry.Set](view, registry.SetKey(set)))
	if latest.GetPhase() != registry.ReleasePhase_RELEASE_FORWARD || ownership.WasDeployer(view, latest.Who) {
		return wanted, fallback
	}
	content, _ := apps.Content(view, latest) // without it, nothing is rolled back
	for name, u := range apps.Units(content) {
		if u.Want != nil {
			wanted[name] = &registry.Unit{File: u.Want.Version.GetFile()}
		}
		if u.Before != nil {
			fallback[name] = &registry.Unit{File: u.Before.Version.GetFile()}
		}
	}
	return wanted, fallback
}

// isOperatorsUpdate says whether a unit has an operator's version that may yet be rolled back.
func isOperatorsUpdate(view registry.View, u *registry.Unit) bool {
	return registry.Unsettled(u) && !ownership.WasDeployer(view, registry.Versions(u)[0].GetWho())
}
