package apply

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/forecast"
	"github.com/clusterd/clusterd/unit"
)

// CheckDestruction refuses a deployer's destruction of units whose protections it may not end.
func CheckDestruction(p *status.Snapshot, caller control.Caller, names []unit.Name) error {
	if !caller.IsDeployer() {
		return nil
	}
	var steps []step
	for _, name := range names {
		steps = append(steps, step{name: name, record: &registry.Unit{Target: registry.Target_GONE}})
	}
	return (&changeSet{isRelease: true}).checkRemovals(p, steps, caller)
}

// checkRemovals refuses a deployer's steps that leave a volume or a route with less protection.
func (c *changeSet) checkRemovals(p *status.Snapshot, steps []step, caller control.Caller) error {
	for _, set := range caller.Sets {
		var altering []*step
		for i := range steps {
			if steps[i].alters(p.View, set) {
				altering = append(altering, &steps[i])
			}
		}
		if len(altering) == 0 {
			continue
		}
		if err := c.checkData(p, set, altering); err != nil {
			return err
		}
		if err := c.checkExternalData(p, set, altering); err != nil {
			return err
		}
		var rewritten []step
		for _, s := range altering {
			if s.record.Target == registry.Target_GONE || s.bringsNew(p.View) {
				rewritten = append(rewritten, *s)
			}
		}
		ledger := ownership.New(p.View, c.members(p.View, rewritten))
		if err := refusal(ledger.JudgeGuards(set)); err != nil {
			return err
		}
		// Two changes at once might each remove one of two units that protect the same thing.
		precondition, op := ledger.Serialize(set)
		first := altering[0]
		first.preconditions, first.touch = append(first.preconditions, precondition), append(first.touch, registry.Record{Key: op.Key, Value: op.Value})
	}
	return nil
}

// alters says whether a step changes which texts a set has, or which of them are placed.
func (s *step) alters(view registry.View, set string) bool {
	old := registry.Lookup[registry.Unit](view, registry.UnitKey(s.name))
	if s.record == nil || old.GetSet() != set && s.record.Set != set {
		return false
	}
	return s.record.Target == registry.Target_GONE || isPlaced(old) != isPlaced(s.record) || s.bringsNew(view)
}

// unitRecords are the units of one set.
type unitRecords map[unit.Name]*registry.Unit

// lasting leaves out one-off units, which the engine destroys without asking.
func (all unitRecords) lasting() unitRecords {
	kept := maps.Clone(all)
	maps.DeleteFunc(kept, func(_ unit.Name, u *registry.Unit) bool { return u.GetOneOff() })
	return kept
}

// loaded returns the units as if none were unloaded: their keys count again at their next start.
func (all unitRecords) loaded() unitRecords {
	loaded := unitRecords{}
	for name, u := range all {
		loaded[name] = &registry.Unit{File: u.File, Set: u.Set, Target: registry.Target_LOADED}
	}
	return loaded
}

// restarted gives instances the new texts of their templates, as an operator's restart would.
func (all unitRecords) restarted(before unitRecords) unitRecords {
	restarted := maps.Clone(all)
	for name, u := range all {
		template, _ := name.Template()
		if all[template] != nil && u.File == before[template].GetFile() {
			restarted[name] = &registry.Unit{File: all[template].File, Set: u.Set, Target: u.Target}
		}
	}
	return restarted
}

// checkData compares the copies, backups and size limits of a set's volumes before and after the steps.
func (c *changeSet) checkData(p *status.Snapshot, set string, steps []*step) error {
	before := unitRecords{}
	for name, u := range p.UnitRecords.Stored() {
		if ownership.SetOf(p.View, name, u.Set) == set {
			before[name] = u
		}
	}
	files := dataFiles{c, p, map[string]deploy.File{}, map[string]bool{}}
	declared := files.placed(before.lasting().loaded())
	if !slices.ContainsFunc(declared, forecast.Unit.Asks) {
		return nil
	}
	after := maps.Clone(before)
	for _, s := range steps {
		after[s.name] = s.record
		if s.record.Set != set || s.record.Target == registry.Target_GONE {
			delete(after, s.name)
		}
	}
	placed := files.placed(before.lasting())
	if err := refuseReductions(p.View, set, slices.Concat(
		forecast.Reductions(declared, files.placed(after.lasting().loaded())),
		forecast.Reductions(placed, files.placed(after.lasting())),
		forecast.Reductions(placed, files.placed(after.lasting().restarted(before))),
		forecast.Reductions(placed, files.placed(after)), // a one-off unit can bring a BackupKeep=
	)); err != nil {
		return err
	}
	return c.checkNoRelease(p.View, set, steps, declared)
}

// checkExternalData refuses the steps after which a set's units newly weaken the copies or backups that
// other sets ask for. Units that share an external volume are one group, in which the keys of each count.
func (c *changeSet) checkExternalData(p *status.Snapshot, set string, steps []*step) error {
	if len(registry.GrantOf(p.View, set).GetExternalVolumes()) == 0 {
		return nil
	}
	before := unitRecords(maps.Collect(p.UnitRecords.Stored()))
	others := maps.Clone(before)
	maps.DeleteFunc(others, func(name unit.Name, u *registry.Unit) bool {
		return ownership.SetOf(p.View, name, u.Set) == set
	})
	after := maps.Clone(before)
	for _, s := range steps {
		after[s.name] = s.record
	}
	files := dataFiles{c, p, map[string]deploy.File{}, map[string]bool{}}
	asked := files.placed(others)
	if forecast.PoolsVolumeOf(asked, files.placed(before), files.placed(after)) {
		return api.Refused("application %s: Copies=, Backup= or DataMax= would also cover an external volume, and restart the units of another application; mount that volume in a unit without these keys, or ask an operator to make this change", set)
	}
	present := forecast.Reductions(asked, files.placed(before))
	for _, next := range []unitRecords{after, after.restarted(before)} {
		for _, r := range forecast.Reductions(asked, files.placed(next)) {
			if !slices.Contains(present, r) { // the message names no volume, since the deployer may not know it
				return api.Refused("application %s: a deployer may not weaken the %s= of another application; remove Data=fresh and Backup= from the units with an external volume, or ask an operator to make this change", set, r.Key)
			}
		}
	}
	return nil
}

// checkNoRelease keeps a protecting unit as it is during a release, which may remove the others.
func (c *changeSet) checkNoRelease(view registry.View, set string, steps []*step, units []forecast.Unit) error {
	if c.isRelease || !apps.UnderWay(apps.Latest(registry.Lookup[registry.Set](view, registry.SetKey(set)))) {
		return nil
	}
	for _, u := range units {
		if u.Asks() && slices.ContainsFunc(steps, func(s *step) bool { return s.name == u.Name }) {
			return api.Conflict("%s: it has copies or backups, and a release of %s is under way; try again when that has ended", u.Name, set)
		}
	}
	return nil
}

func refuseReductions(view registry.View, set string, found []forecast.Reduction) error {
	mayUnprotect := registry.GrantOf(view, set).GetMayUnprotect()
	var lines []string
	for _, r := range found {
		if mayUnprotect && !r.OfLimit {
			continue
		}
		line := fmt.Sprintf("application %s: a deployer may not %s; keep the volume in use with its %s= as it is, or ask an operator to make this change", set, r.What, r.Key)
		if len(lines) < refusalsMax && !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return api.Refused("%s", strings.Join(lines, "\n"))
}
