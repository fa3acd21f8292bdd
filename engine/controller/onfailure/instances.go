package onfailure

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// Instantiate submits the instances that a unit requires or has as handlers, and of which only
// the template exists, as systemd would make them. made are the instances made in this pass.
// If it returns changes, the unit is to be decided once they are seen.
func (hs *Controller) Instantiate(name unit.Name, made map[unit.Name]bool) []state.Change {
	if c := hs.update(name); len(c.Ops) > 0 {
		return []state.Change{c}
	}
	var changes []state.Change
	for _, required := range hs.Cluster.Unknown(name) {
		if !mayBeDeployers(hs.Records, name) {
			changes = append(changes, submitInstance(hs.Records, required, name, false, made)...)
		}
	}
	return append(changes, hs.submit(name, made)...)
}

// mayBeDeployers says whether a deployer may have written a unit's text, or its template's.
// What a template means depends on the instance's name, and only the API checks that against a
// set's confinement. So the engine makes no instance for such a unit, or from it.
func mayBeDeployers(rd *state.Records, name unit.Name) bool {
	if rec, there := rd.Get(registry.UnitKey(name)); there {
		if _, deployed := rd.Get(registry.DeployedKey(state.Read[registry.Unit](rd, rec).GetSet())); deployed {
			return true
		}
	}
	template, isInstance := name.Template()
	return isInstance && mayBeDeployers(rd, template)
}

// submitInstance submits an instance for the sake of another unit, if its template exists.
func submitInstance(rd *state.Records, name, user unit.Name, handler bool, made map[unit.Name]bool) []state.Change {
	template, ok := name.Template()
	if !ok || made[name] {
		return nil
	}
	rec, there := rd.Get(registry.UnitKey(template))
	of := state.Read[registry.Unit](rd, rec)
	if !there || of == nil || of.Target == registry.Target_GONE || mayBeDeployers(rd, template) {
		return nil
	}
	made[name] = true
	u, why := rd.Unit(user), string(user)+" requires it"
	if handler {
		why = whyHandler(user)
	}
	c := state.Change{Unit: name, Note: "instance submitted", Reason: why}
	c.Require(rec.Key, rec.Modified)
	instance := &registry.Unit{
		Version: registry.RecordVersion, Target: registry.Target_INACTIVE, Generation: 1,
		Who: u.Record.GetWho(), Why: why, ChangedUnixMs: u.Record.GetChangedUnixMs(),
	}
	copyTemplate(instance, of, handler)
	c.Put(registry.UnitKey(name), instance, 0)
	return []state.Change{c}
}

// whyHandler is the reason for a version of an instance that user names as its handler.
func whyHandler(user unit.Name) string { return string(user) + " names it as a handler" }

// copyTemplate gives an instance its template's text as a new version.
func copyTemplate(instance, template *registry.Unit, handler bool) {
	instance.ConfirmsByDefault = instance.ConfirmsByDefault || template.ConfirmsByDefault
	instance.ClosesByDefault = template.ClosesByDefault
	instance.OpenFile = template.OpenFile
	registry.AddVersion(instance, &registry.UnitVersion{
		File: template.File, Secrets: template.Secrets, Images: registry.Pinned(template), AllowUnknown: template.AllowUnknown, VerifiedBy: template.VerifiedBy,
		NeedsSystemd: template.NeedsSystemd, SubmittedUnixMs: instance.ChangedUnixMs, Who: instance.Who, Why: instance.Why, Handler: handler,
	})
}

// submit submits the instances that a unit has as handlers, and of which only the template
// exists. made are the instances made in this pass.
func (hs *Controller) submit(name unit.Name, made map[unit.Name]bool) []state.Change {
	// A deployer can't name an instance as a handler, but its handler can require one.
	if hs.users[name] != nil && mayBeDeployers(hs.Records, name) {
		return nil
	}
	var changes []state.Change
	for _, handler := range hs.of[name] {
		if _, there := hs.Records.Get(registry.UnitKey(handler)); !there {
			changes = append(changes, submitInstance(hs.Records, handler, name, true, made)...)
		}
	}
	return changes
}

// update keeps an instance that was made to be a handler as its template is, and removes it
// once nobody names it. Nothing starts it that would take the template's newest text.
func (hs *Controller) update(name unit.Name) state.Change {
	c := state.Change{Unit: name}
	if _, isInstance := name.Instance(); !isInstance || hs.Cluster.Wanted(name) {
		return c
	}
	u, users := hs.Records.Unit(name), hs.users[name]
	if u.Record.GetTarget() != registry.Target_INACTIVE {
		return c
	}
	if users == nil {
		wasHandler := slices.ContainsFunc(u.Record.History, (*registry.UnitVersion).GetHandler)
		if len(u.Assigned)+len(u.Observed) == 0 && wasHandler && !hs.Cluster.AnyRequires(u.Name) {
			c.Note = "handler that nobody names removed"
			c.Delete(registry.UnitKey(u.Name), u.Modified)
		}
		return c
	}
	template, _ := name.Template()
	rec, there := hs.Records.Get(registry.UnitKey(template))
	if !there {
		return c
	}
	if of := state.Read[registry.Unit](hs.Records, rec); status.Behind(of, u.Record.File) && !mayBeDeployers(hs.Records, template) {
		next := proto.CloneOf(u.Record)
		next.Generation++
		next.Who = of.Who
		next.Why = whyHandler(state.SortedKeys(users)[0])
		next.ChangedUnixMs = of.ChangedUnixMs
		copyTemplate(next, of, true)
		c.Note, c.Reason = "handler updated", string(template)+" has a new text"
		c.Require(rec.Key, rec.Modified)
		c.Put(registry.UnitKey(u.Name), next, u.Modified)
	}
	return c
}
