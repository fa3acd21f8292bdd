package apply

import (
	"fmt"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/forecast"
	"github.com/clusterd/clusterd/unit"
)

// checkAdditions refuses a deployer's volume that would get the copies or backups
// of an operator's group without a grant. It would take space on the standbys and in the repository.
func (c *changeSet) checkAdditions(p *status.Snapshot, set string, steps []step) error {
	before := unitRecords{}
	for name, u := range p.UnitRecords.Stored() {
		if ownership.SetOf(p.View, name, u.Set) == set {
			before[name] = u
		}
	}
	files := dataFiles{c, p, map[string]deploy.File{}, map[string]bool{}}
	declared := files.placed(before.loaded())
	if !slices.ContainsFunc(declared, forecast.Unit.Asks) {
		return nil
	}
	after := maps.Clone(before)
	for _, s := range steps {
		switch {
		case s.record == nil:
		case s.record.Set == set && s.record.Target != registry.Target_GONE:
			after[s.name] = s.record
		default:
			delete(after, s.name)
		}
	}
	additions := slices.Concat(
		forecast.Additions(declared, files.placed(after.loaded())),
		forecast.Additions(declared, files.placed(after.restarted(before).loaded())),
	)
	var refused []unit.SyntaxError
	for _, a := range additions {
		if e, lacks := lacksGrant(set, registry.GrantOf(p.View, set), a); lacks && !slices.Contains(refused, e) {
			refused = append(refused, e)
		}
	}
	return refusal(refused)
}

func lacksGrant(set string, g *registry.Grant, a forecast.Addition) (_ unit.SyntaxError, lacks bool) {
	flags := ""
	if a.Copies > int(g.GetCopies()) {
		flags += fmt.Sprintf(" --copies %d", a.Copies)
	}
	if a.Backup != "" && !slices.Contains(g.GetBackupSecrets(), a.Backup) {
		flags += " --backup " + a.Backup
	}
	return unit.SyntaxError{
		File: "application " + set,
		What: fmt.Sprintf("the volume %s would get the copies or backups of %s, which needs a grant", a.Volume, a.Beside),
		Fix:  fmt.Sprintf("ask an operator to make this change, or an admin to run: clusterctl grant --set %s%s", set, flags),
	}, flags != ""
}
