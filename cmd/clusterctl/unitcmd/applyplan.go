package unitcmd

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/unitfile"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
)

// applyStep is what becomes of one unit. One that is as it should be has no change.
type applyStep struct {
	name   unit.Name
	from   *unitfile.Source // nil for a unit that is removed
	what   string           // new, changed, started, removed, taken in, restarts; empty: as it is
	why    string           // in a word or two
	detail string           // lines that differ
	lacks  []string         // secrets that it names and nobody has set, in a sentence each
	change api.Change
	alike  bool // both texts mean the same to machines
	// awaited is the generation of an earlier start whose result isn't there yet; 0: there is none.
	awaited uint64
}

// planSet returns the steps that make the cluster match the files: first for the
// files, in their order, then for units that are no longer among them. texts are
// the current texts of changed units. It looks at nothing else.
func planSet(set string, files []unitfile.Source, known map[unit.Name]api.Unit, texts map[unit.Hash][]byte, members []api.Unit) ([]applyStep, error) {
	if err := checkOwners(set, files, known); err != nil {
		return nil, err
	}
	by := unitfile.StartedByOthers(files)
	steps := make([]applyStep, 0, len(files))
	var same bundle.Alike
	stays := make(map[unit.Name]bool, len(files))
	for i := range files {
		d := &files[i]
		stays[d.Name] = true
		u := known[d.Name]
		if u.Target == "gone" || !u.Known {
			u = api.Unit{}
		}
		alike := same.Same(u.Hash, d.Hash(), func(h unit.Hash) []byte {
			if h == u.Hash {
				return texts[h]
			}
			return d.Local
		})
		if d.Follows {
			steps = append(steps, planUnit(u.Set, d, u, alike, false))
			continue
		}
		_, byOther := by[d.Name]
		steps = append(steps, planUnit(set, d, u, alike, !byOther && !d.Name.IsTemplate() && !d.Options().Submitted))
	}
	removed := map[unit.Name]bool{}
	for _, u := range members {
		if !stays[u.Name] {
			steps = append(steps, applyStep{name: u.Name, what: "removed", change: api.Change{Name: u.Name, Target: "gone"}})
			removed[u.Name] = true
		}
	}
	sayRestarts(steps, known)
	return steps, checkRemovals(removed, files)
}

// checkOwners refuses files whose units belong to other sets, with one error for each set.
func checkOwners(set string, files []unitfile.Source, known map[unit.Name]api.Unit) error {
	owned := map[string][]unit.Name{}
	for _, d := range files {
		if u := known[d.Name]; u.Known && u.Target != "gone" && u.Set != "" && u.Set != set && set != "" {
			owned[u.Set] = append(owned[u.Set], d.Name)
		}
	}
	var errs []error
	for _, owner := range slices.Sorted(maps.Keys(owned)) {
		names, what := owned[owner], "it belongs"
		if len(names) > 1 {
			what = "it and " + output.Plural(len(names)-1, "other unit", "other units") + " belong"
		}
		errs = append(errs, cli.Failure(api.ExitFailed, "apply %s: %s to the set %s, and nothing was changed; "+
			"for a second copy, give the units other names; if these are all the files of that set: --set %[3]s", names[0], what, owner))
	}
	return errors.Join(errs...)
}

// checkRemovals refuses to remove a unit that one of the files requires: most often that
// unit's file was only renamed.
func checkRemovals(removed map[unit.Name]bool, files []unitfile.Source) error {
	if len(removed) == 0 {
		return nil
	}
	var errs []error
	reported := map[unit.Name]bool{}
	for _, d := range files {
		l, err := container.Load(d.Name, d.Local)
		if err != nil || d.Options().Submitted {
			continue
		}
		for _, name := range l.File.Required(d.Name) {
			if removed[name] && !reported[name] {
				reported[name] = true
				errs = append(errs, cli.UsageError("%s: it needs %s, which has no file here any more; keep that, or name another unit", d.File, name))
			}
		}
	}
	return errors.Join(errs...)
}

// sayRestarts says which running units restart: those that get a new text, and those
// that require one of them.
func sayRestarts(steps []applyStep, known map[unit.Name]api.Unit) {
	running := func(s applyStep) bool { return known[s.name].Target == "launched" && deploy.Runs(known[s.name]) }
	var restarting []unit.Name
	for i, s := range steps {
		switch {
		case s.what != "changed" || !running(s):
		case s.alike:
			steps[i].why = notRestarted
		default:
			steps[i].why, restarting = "restarts", append(restarting, s.name)
		}
	}
	if len(restarting) == 0 {
		return
	}
	dependants := map[unit.Name][]*applyStep{}
	for i, s := range steps {
		if s.what != "" || !running(s) {
			continue
		}
		if l, err := container.Load(s.name, s.from.Local); err == nil {
			for _, other := range l.File.StopsWith(s.name) {
				dependants[other] = append(dependants[other], &steps[i])
			}
		}
	}
	for i := 0; i < len(restarting); i++ { // the list grows
		other := restarting[i]
		for _, s := range dependants[other] {
			if s.what == "" && together(known[s.name], known[other]) {
				s.what, s.why, restarting = "restarts", "with "+string(other), append(restarting, s.name)
			}
		}
	}
}

// notRestarted is why a running unit with a new text keeps running.
const notRestarted = "not restarted"

// foreseeMoves says which units must move although their new text means the same to
// machines, because it asks for another machine, and which new texts no machine takes.
func foreseeMoves(ctx context.Context, client *api.Client, steps []applyStep, files map[unit.Hash][]byte) {
	var scenario api.Scenario
	at := map[unit.Name]int{}
	tried := map[unit.Hash]bool{} // of instances that restart, one stands for all
	for i, s := range steps {
		if s.from == nil {
			scenario.Remove = append(scenario.Remove, s.name)
		}
		if s.why == notRestarted || s.why == "restarts" && !tried[s.change.File] {
			at[s.name], tried[s.change.File] = i, true
			scenario.Add = append(scenario.Add, api.Addition{Unit: s.name, File: s.change.File})
		}
	}
	if len(at) == 0 {
		return
	}
	scenario.Files = textsIn(files, scenario.Add)
	prospect, err := client.Simulate(ctx, scenario)
	if err != nil {
		for _, i := range at {
			if steps[i].why == notRestarted {
				steps[i].why = "not restarted, unless it has to move"
			}
		}
		return
	}
	for _, m := range prospect.Moves {
		if i, ok := at[m.Unit]; ok && steps[i].why == notRestarted {
			steps[i].why = "moves"
		}
	}
	for _, u := range prospect.Pending {
		if i, ok := at[u.Unit]; ok && !u.Before {
			steps[i].why = "fails, and the present version stays: " + u.Text
		}
	}
}

// textsIn returns the unit files that a simulation needs. The files beside them would only make
// the request large.
func textsIn(files map[unit.Hash][]byte, added []api.Addition) map[unit.Hash][]byte {
	texts := map[unit.Hash][]byte{}
	for _, add := range added {
		if text, sent := files[add.File]; sent {
			texts[add.File] = text
		}
	}
	return texts
}

// together says whether two units share a machine.
func together(a, b api.Unit) bool {
	return slices.ContainsFunc(a.States, func(s api.UnitState) bool { return b.On(s.Machine) != nil })
}

// withInstances adds the instances that a template says are to run.
func withInstances(files []unitfile.Source) ([]unitfile.Source, error) {
	instances := 0
	for _, d := range files {
		if d.Name.IsTemplate() {
			instances += d.Options().Instances
		}
	}
	if instances > scaleMax {
		return nil, cli.UsageError("apply: the templates have %d instances together, and one apply takes at most %d; split them into several sets", instances, scaleMax)
	}
	own := namesIn(files)
	all := slices.Grow(slices.Clone(files), instances)
	for _, d := range files {
		if !d.Name.IsTemplate() {
			continue
		}
		for n := range d.Options().Instances {
			instance := d
			if instance.Name = d.Name.InstanceOf(strconv.Itoa(n + 1)); !own[instance.Name] {
				all = append(all, instance)
			}
		}
	}
	return all, nil
}

// namesIn returns the names of the files' units.
func namesIn(files []unitfile.Source) map[unit.Name]bool {
	names := make(map[unit.Name]bool, len(files))
	for _, d := range files {
		names[d.Name] = true
	}
	return names
}

// planUnit says what happens to one unit. u is the unit as it is now, or zero if there is
// none. alike says that its text and the file's mean the same to machines.
func planUnit(set string, d *unitfile.Source, u api.Unit, alike, starts bool) applyStep {
	hash := d.Hash()
	s := applyStep{name: d.Name, from: d, alike: alike, change: api.Change{Name: d.Name, Set: set}}
	started := u.Target == "launched"
	if starts && started {
		now := deploy.Goal{Verb: "start", Name: u.Name, Generation: u.Generation}.Evaluate(u)
		if failed := now.Err != nil && now.Machine != ""; failed || now.Done && now.Err == nil && d.StaysUp() && isDown(u) {
			started = false // the unit that it lacked, or that stopped it, may be there now
		} else if now.Err != nil || !now.Done {
			s.awaited = u.Generation
		}
	}
	if starts && !started {
		s.what, s.change.Target = "started", "launched"
	}
	switch {
	case !u.Known:
		s.what, s.change.File = "new", hash
	case u.Hash != hash:
		s.what, s.change.File, s.change.Replace = "changed", hash, true
		if starts && u.Finished && !alike { // a job's new text is a new run
			s.change.Target = "launched"
		}
	case s.what == "" && set != "" && u.Set != set:
		s.what = "taken in"
	case s.what == "":
		s.change = api.Change{}
	}
	return s
}

// isDown says whether a unit that was started is stopped: with one that it requires,
// or by systemctl.
func isDown(u api.Unit) bool {
	return slices.ContainsFunc(u.States, func(s api.UnitState) bool { return s.Assigned == "launched" && s.Active == "inactive" })
}

// checkNamesake refuses a directory that would replace all of a set: most likely that
// came from another directory of the same name, such as ./deploy of another project.
func checkNamesake(set string, names map[unit.Name]bool, members []api.Unit) error {
	if len(members) == 0 || slices.ContainsFunc(members, func(u api.Unit) bool { return names[u.Name] }) {
		return nil
	}
	return cli.Failure(api.ExitRefused, "apply: the set %s has %s and none of these units, so it seems to be another directory's; name a set for this one: --set NAME; to replace that one: --set %s",
		set, members[0].Name, set)
}
