package engine

import (
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// A unit that is only submitted is loaded where another unit requires it: a
// timer finds its service, and systemd can start what a unit requires.

// markRequired marks the units that a unit requires, or used to require, if that may
// change whether they are wanted.
func (x *index) markRequired(before, after placement.Unit) {
	if before.Wanted == after.Wanted && before.Drawn == after.Drawn && before.Options.Global == after.Options.Global &&
		slices.Equal(before.Requires, after.Requires) {
		return
	}
	for _, u := range []placement.Unit{before, after} {
		for _, name := range x.cluster.Known(u) {
			if !x.cluster.Wanted(name) && !x.cluster.IsOverlay(name) || x.cluster.IsDrawn(name) {
				x.queue.resync[name] = true
			}
		}
	}
}

// syncRequired syncs what markRequired found, and returns it.
func (x *index) syncRequired() []unit.Name {
	var all []unit.Name
	for len(x.queue.resync) > 0 {
		names := sortedKeys(x.queue.resync)
		x.queue.resync = emptied(x.queue.resync)
		for _, name := range names {
			x.syncUnit(x.records.unit(name))
		}
		all = append(all, names...)
	}
	return all
}

// instantiate submits the instances that a unit requires or has as handlers, and of which only
// the template exists, as systemd would make them. made are the instances made in this pass.
// If it returns changes, the unit is to be decided once they are seen.
func (x *index) instantiate(name unit.Name, made map[unit.Name]bool) []change {
	if c := x.handlers.update(name); len(c.ops) > 0 {
		return []change{c}
	}
	var changes []change
	for _, required := range x.cluster.Unknown(name) {
		if !x.records.mayBeDeployers(name) {
			changes = append(changes, submitInstance(x.records, required, name, false, made)...)
		}
	}
	return append(changes, x.handlers.submit(name, made)...)
}

// mayBeDeployers says whether a deployer may have written a unit's text, or its template's.
// What a template means depends on the instance's name, and only the API checks that against a
// set's confinement. So the engine makes no instance for such a unit, or from it.
func (rd *records) mayBeDeployers(name unit.Name) bool {
	if rec, there := rd.Get(registry.UnitKey(name)); there {
		if _, deployed := rd.Get(registry.DeployedKey(read[registry.Unit](rd, rec).GetSet())); deployed {
			return true
		}
	}
	template, isInstance := name.Template()
	return isInstance && rd.mayBeDeployers(template)
}

// submitInstance submits an instance for the sake of another unit, if its template exists.
func submitInstance(rd *records, name, user unit.Name, handler bool, made map[unit.Name]bool) []change {
	template, ok := name.Template()
	if !ok || made[name] {
		return nil
	}
	rec, there := rd.Get(registry.UnitKey(template))
	of := read[registry.Unit](rd, rec)
	if !there || of == nil || of.Target == registry.Target_GONE || rd.mayBeDeployers(template) {
		return nil
	}
	made[name] = true
	u, why := rd.unit(user), string(user)+" requires it"
	if handler {
		why = string(user) + registry.WhyHandler
	}
	c := change{unit: name, note: "instance submitted", reason: why}
	c.guard(rec.Key, rec.Modified)
	instance := &registry.Unit{
		Version: registry.RecordVersion, Target: registry.Target_INACTIVE, Generation: 1,
		Who: u.rec.GetWho(), Why: why, ChangedUnixMs: u.rec.GetChangedUnixMs(),
	}
	copyTemplate(instance, of, handler)
	c.put(registry.UnitKey(name), instance, 0)
	return []change{c}
}

// copyTemplate gives an instance its template's text as a new version.
func copyTemplate(instance, template *registry.Unit, handler bool) {
	registry.AddVersion(instance, &registry.UnitVersion{
		File: template.File, Secrets: template.Secrets, Images: registry.Pinned(template), AllowUnknown: template.AllowUnknown, VerifiedBy: template.VerifiedBy,
		NeedsSystemd: template.NeedsSystemd, SubmittedUnixMs: instance.ChangedUnixMs, Who: instance.Who, Why: instance.Why, Handler: handler,
	})
}
