package engine

import (
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// A unit that is only submitted is loaded where another unit requires it: a
// timer finds its service, and systemd can start what a unit requires.

// wanted says whether a unit is to be on a machine, for its own sake or because
// others require it.
func (x *index) wanted(u *unitEntry) bool {
	required, _ := x.isRequired(u)
	return u.wanted() || required
}

// isRequired says whether a unit that is only submitted is to be loaded for others'
// sake, and whether on each machine.
func (x *index) isRequired(u *unitEntry) (required, everywhere bool) {
	if u.rec.GetTarget() != registry.Target_INACTIVE || u.name.IsTemplate() {
		return false, false
	}
	return x.cluster.IsRequired(u.name)
}

// draw marks the units that a unit requires, or used to require, if that may
// change whether they are wanted.
func (x *index) draw(before, after placement.Unit) {
	if before.Wanted == after.Wanted && before.Drawn == after.Drawn && before.Options.Global == after.Options.Global &&
		slices.Equal(before.Requires, after.Requires) {
		return
	}
	for _, u := range []placement.Unit{before, after} {
		for _, name := range x.cluster.Known(u) {
			if !x.cluster.Wanted(name) || x.cluster.IsDrawn(name) {
				x.required[name] = true
			}
		}
	}
}

// syncRequired syncs what draw found, and returns it.
func (x *index) syncRequired() []unit.Name {
	var all []unit.Name
	for len(x.required) > 0 {
		names := sortedKeys(x.required)
		x.required = emptied(x.required)
		for _, name := range names {
			x.syncUnit(x.recall(name))
		}
		all = append(all, names...)
	}
	return all
}

// noteMissing remembers which machines haven't got a unit of their own that u
// requires. A required unit that the cluster has is already on its way there.
func (x *index) noteMissing(u *unitEntry, is placement.Unit) {
	if len(is.Requires) == 0 {
		return
	}
	for id, o := range u.observed.all() {
		if o.Observed == nil { // its record can't be read
			continue
		}
		rule, detail, _ := registry.CutRefusal(o.Reason)
		name := unit.Name(detail)
		requires := func(required unit.Name) bool { return u.name.Companion(required) == name }
		if rule != registry.RuleMissing || !x.counts(id, o) || o.modified < u.modified || x.cluster.Has(name) || !slices.ContainsFunc(is.Requires, requires) {
			continue
		}
		if x.absent[name] == nil {
			x.absent[name] = map[registry.MachineID]registry.Revision{}
		}
		x.absent[name][id] = o.modified
		x.cluster.SetAbsent(id, name, true)
	}
}

// askAgain lets machines be tried again for a unit's requirements once an
// operator has changed the unit: they may have them by now.
func (x *index) askAgain(u placement.Unit, changed registry.Revision) {
	if len(x.absent) == 0 {
		return
	}
	for _, required := range u.Requires {
		name := u.Name.Companion(required)
		for id, at := range x.absent[name] {
			if at < changed {
				x.forgetAbsent(id, name)
				x.wake(id)
			}
		}
	}
}

// forgetMissing forgets which machines lack a unit that nobody requires any more.
func (x *index) forgetMissing(u placement.Unit) {
	if len(x.absent) == 0 {
		return
	}
	for _, required := range u.Requires {
		name := u.Name.Companion(required)
		if x.absent[name] == nil || x.cluster.AnyRequires(name) {
			continue
		}
		for id := range x.absent[name] {
			x.forgetAbsent(id, name)
		}
	}
}

func (x *index) forgetAbsent(id registry.MachineID, name unit.Name) {
	x.cluster.SetAbsent(id, name, false)
	if delete(x.absent[name], id); len(x.absent[name]) == 0 {
		delete(x.absent, name)
	}
}

// instantiate submits the instances that a unit requires or has as handlers, and of which only
// the template exists, as systemd would make them. made are the instances made in this pass.
// If it returns changes, the unit is to be decided once they are seen.
func (x *index) instantiate(name unit.Name, made map[unit.Name]bool) []change {
	if c := x.tendHandler(name); len(c.ops) > 0 {
		return []change{c}
	}
	var changes []change
	for _, required := range x.cluster.Unknown(name) {
		changes = append(changes, x.submitInstance(required, name, false, made)...)
	}
	return append(changes, x.makeHandlers(name, made)...)
}

// submitInstance submits an instance for the sake of another unit, if its template exists.
func (x *index) submitInstance(name, user unit.Name, handler bool, made map[unit.Name]bool) []change {
	template, ok := name.Template()
	if !ok || made[name] {
		return nil
	}
	rec, there := x.records.Get(registry.UnitKey(template))
	of := read[registry.Unit](x, rec)
	if !there || of == nil || of.Target == registry.Target_GONE {
		return nil
	}
	made[name] = true
	u, why := x.recall(user), string(user)+" requires it"
	if handler {
		why = string(user) + registry.WhyHandler
	}
	c := change{unit: name, note: "instance submitted", reason: why}
	c.guard(rec.Key, rec.Modified)
	instance := &registry.Unit{
		Version: registry.RecordVersion, Target: registry.Target_INACTIVE, Generation: 1,
		Who: u.rec.GetWho(), Why: why, ChangedUnixMs: u.rec.GetChangedUnixMs(),
	}
	takeText(instance, of, handler)
	c.put(registry.UnitKey(name), instance, 0)
	return []change{c}
}

// takeText gives an instance its template's text as a new version.
func takeText(instance, template *registry.Unit, handler bool) {
	registry.AddVersion(instance, &registry.UnitVersion{
		File: template.File, Secrets: template.Secrets, AllowUnknown: template.AllowUnknown, VerifiedBy: template.VerifiedBy,
		NeedsSystemd: template.NeedsSystemd, SubmittedUnixMs: instance.ChangedUnixMs, Who: instance.Who, Why: instance.Why, Handler: handler,
	})
}
