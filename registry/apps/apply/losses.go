package apply

import (
	"context"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/forecast"
	"github.com/clusterd/clusterd/unit"
)

// protections is what a change does to the protections of its units.
type protections struct {
	facts    unprotect.Change // the checks of routes and of confirm= add theirs
	ended    *api.Unprotection
	ports    []api.PublicPort
	tightens bool // see api.Applied

	// A rollback keeps the present protections and secrets, except for those that its request has named.
	named   api.Subjects
	kept    map[unit.Name]api.KeptProtection
	secrets map[unit.Name]keptSecrets
}

// LossesOf returns the protections that the changes would end, without their other checks.
func (h Applier) LossesOf(p *status.Snapshot, caller control.Caller, changes []api.Change) (*api.Unprotection, error) {
	if len(changes) == 0 {
		return nil, nil
	}
	want, err := checkApply(api.Apply{Changes: changes}, len(changes))
	if err != nil {
		return nil, err
	}
	c := h.newChecker(want, p, caller)
	// None of these checks asks another machine, so they need no timeout.
	err = runChecks(context.Background(), []check{
		{validate: c.planSteps},
		{validate: c.checkConfirm},
		{validate: c.checkExposure},
		{note: c.findLosses},
	})
	if err != nil {
		return nil, err
	}
	return want.protections.ended, nil
}

// findLosses comes after checkConfirm and checkExposure.
func (c *checker) findLosses() {
	p := c.snapshot
	steps := c.steps
	facts := c.protections.facts
	facts.Intent = c.intent()
	facts.Texts = c.newTexts()
	files := c.dataSeenBy(c.caller, p)
	mayEndSome := func(s step) bool { return files.concernsData(s) || files.leavesWithData(s) }
	if slices.ContainsFunc(steps, mayEndSome) {
		before, after := recordsAround(files.p.View, steps)
		facts.Volumes.Before = files.placed(before.lasting())
		facts.Volumes.After = files.placed(after.lasting())
		facts.Volumes.Stored = storedVolumes(files.p)
		facts.Volumes.Filled = volumestatus.VolumesOf(files.p).FilledDirectories()
	}
	facts.Unloaded = files.changeOfUnloaded(steps)
	facts.Site = p.Site
	c.protections.ended = unprotect.In(facts)
	c.protections.tightens = unprotect.Tightens(facts)
	if c.isDry() {
		c.protections.ports = openedPorts(p, facts.Texts)
	}
}

// changeOfUnloaded compares the volumes as if the unloaded units that the steps rewrite or destroy were
// loaded. Their next start can't be judged instead, because it has no earlier text to compare with.
func (fs dataFiles) changeOfUnloaded(steps []step) forecast.Change {
	var names []unit.Name
	for _, s := range steps {
		if s.record == nil || isPlaced(s.record) {
			continue
		}
		old := registry.Lookup[registry.Unit](fs.p.View, registry.UnitKey(s.name))
		losesText := old.GetTarget() == registry.Target_INACTIVE && fileInForce(old) != fileInForce(s.record)
		if losesText && fs.read(s.name, old).Data != nil {
			names = append(names, s.name)
		}
	}
	if len(names) == 0 {
		return forecast.Change{}
	}
	before, after := recordsAround(fs.p.View, steps)
	placed := func(all unitRecords) []forecast.Unit {
		all = all.lasting()
		for _, name := range names {
			if u := all[name]; fileInForce(u) != "" {
				all[name] = &registry.Unit{File: u.File, Set: u.Set, Target: registry.Target_LOADED}
			}
		}
		return fs.placed(all)
	}
	return forecast.Change{Before: placed(before), After: placed(after), Stored: storedVolumes(fs.p)}
}

func (c *checker) intent() unprotect.Intent {
	switch {
	case c.isRelease, slices.ContainsFunc(c.steps, func(s step) bool { return s.bringsNew(c.snapshot.View) }):
		return unprotect.Updates
	case slices.ContainsFunc(c.steps, func(s step) bool { return s.record.GetTarget() == registry.Target_GONE }):
		return unprotect.Destroys
	}
	return unprotect.Unloads
}

// leavesWithData says whether a step unloads or destroys a unit with data.
func (fs dataFiles) leavesWithData(s step) bool {
	if s.record == nil || isPlaced(s.record) {
		return false
	}
	old := registry.Lookup[registry.Unit](fs.p.View, registry.UnitKey(s.name))
	return isPlaced(old) && fs.read(s.name, old).Data != nil
}

// newTexts returns the units that get another file. One instance stands for those that change like it.
func (c *checker) newTexts() (texts []unprotect.Text) {
	view := c.snapshot.View
	type kind struct {
		prefix        string
		before, after unit.Hash
	}
	seen := map[kind]bool{}
	rollsBack := c.rolledBackUnits()
	for _, s := range c.steps {
		if fileInForce(s.record) == "" || s.name.IsTemplate() {
			continue
		}
		old := registry.Lookup[registry.Unit](view, registry.UnitKey(s.name))
		k := kind{s.name.Prefix(), fileInForce(old), fileInForce(s.record)}
		if k.before != k.after && !seen[k] {
			seen[k] = true
			texts = append(texts, unprotect.Text{
				Name: s.name, Before: c.text(view, k.before), After: c.text(view, k.after),
				WasClosed: registry.IsClosed(old, string(k.before)), IsClosed: registry.IsClosed(s.record, string(k.after)),
				IsRollback: c.restoresRelease || rollsBack[s.name],
			})
		}
	}
	return texts
}
