package apply

import (
	"cmp"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/policy/quota"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// checkSets judges what no single text shows: what a deployer's change removes, how much space it
// takes, and what an operator's change entrusts to deployers.
func (c *checker) checkSets() error {
	p := c.snapshot
	steps := c.steps
	caller := c.caller
	if !caller.IsDeployer() {
		return c.checkEntrusted(p, steps)
	}
	if err := c.checkRemovals(p, steps, caller); err != nil {
		return err
	}
	for _, set := range caller.Sets {
		if err := c.checkSettled(p, set, steps); err != nil {
			return err
		}
	}
	growing, changed := map[string]bool{}, map[unit.Name]*registry.Unit{}
	for _, s := range steps {
		if s.record != nil {
			changed[s.name] = s.record
		}
		if s.bringsNew(p.View) {
			growing[s.record.Set] = true
		}
	}
	for _, set := range slices.Sorted(maps.Keys(growing)) {
		if err := quota.CheckUnits(p.View, set, changed, func(h unit.Hash) []byte { return c.text(p.View, h) }); err != nil {
			return err
		}
		if err := c.checkAdditions(p, set, steps); err != nil {
			return err
		}
		if c.isRelease {
			c.noteOnce(quota.Warnings(p.View, set)...)
			c.noteOnce(ownership.ControlWarnings(p.View, set)...)
		}
	}
	return nil
}

// checkEntrusted finds the names in an operator's units behind which a deployer was first.
func (c *changeSet) checkEntrusted(p *status.Snapshot, steps []step) error {
	if !hasDeployers(p.View) {
		return nil
	}
	ledger, judged := ownership.New(p.View, c.members(p.View, steps)), map[checkGroup]bool{}
	var refused []unit.SyntaxError
	for _, s := range steps {
		group := c.groupOf(api.Change{Name: s.name, File: s.file})
		if judged[group] || !s.bringsNew(p.View) {
			continue
		}
		judged[group] = true
		m := c.member(p.View, s)
		refused = append(refused, ledger.JudgeOperator(m)...)
		refused = append(refused, checkRepository(p.View, m)...)
		for _, image := range s.pushed {
			record := cmp.Or(p.Images.Pushed(m.Set, image), p.Images.PulledTag(m.Set, image))
			refused = append(refused, ledger.JudgePushed(m, record, func(h unit.Hash) []byte { return c.text(p.View, h) })...)
		}
	}
	c.noteOnce(ledger.Warnings()...)
	return refusal(refused)
}

// checkRepository refuses to begin backups to a repository that a deployer has described.
func checkRepository(view registry.View, m ownership.Member) []unit.SyntaxError {
	name := onlyForBackup(m)
	if name == "" || !ownership.IsClaimed(view, registry.Lookup[registry.Secret](view, registry.SecretKey(name))) {
		return nil
	}
	old := registry.Lookup[registry.Unit](view, registry.UnitKey(m.Name))
	if onlyForBackup(ownership.Member{Name: m.Name, Text: view.File(unit.Hash(old.GetFile()))}) == name {
		return nil
	}
	return []unit.SyntaxError{{File: string(m.Name), What: "a deployer has created the secret " + name + ", and would decide where root writes the backups",
		Fix: "name another one in BackupSecret="}}
}

// hasDeployers spares a cluster without deployers the checks of operators' units.
func hasDeployers(view registry.View) bool {
	for range view.Range(registry.Prefix(registry.DeployedPrefix)) {
		return true
	}
	for name := range registry.Under[string](view, registry.OperatorsPrefix) {
		if ownership.WasDeployer(view, name) {
			return true
		}
	}
	return false
}
