package deploy

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
)

// Set is what the cluster should have.
type Set struct {
	Name  string // empty: the files belong to no set, and nothing is removed
	Named bool   // the user gave the name, so the files may replace all members
	Files []File // including the instances; see WithInstances
	// Renamed says that the units have the set's name as a prefix; see package rename.
	Renamed bool
}

// Cluster is what the cluster has.
type Cluster struct {
	Units     map[unit.Name]api.Unit // the units of the files
	Instances []api.Unit             // all instances of the templates among the files
	Members   []api.Unit             // the units of the set
	Texts     map[unit.Hash][]byte   // the texts that Replaced names
}

// Replaced returns the hashes of the texts that the files may replace.
func (c Cluster) Replaced(files []File) []unit.Hash {
	hashes := map[unit.Hash]bool{}
	for _, f := range files {
		if u := c.Units[f.Name]; exists(u) && u.Hash != "" && u.Hash != f.Hash {
			hashes[u.Hash] = true
		}
	}
	for _, u := range c.Instances {
		if exists(u) && u.Behind {
			hashes[u.Hash] = true
		}
	}
	return slices.Sorted(maps.Keys(hashes))
}

// Outdate notes that an image is about to be pushed, so that a plan changes the units that use it,
// and the instances of those that are templates.
func (c Cluster) Outdate(image string, users map[unit.Name]bool) {
	outdated := func(u api.Unit) api.Unit {
		if !slices.Contains(u.OldImages, image) {
			u.OldImages = append(slices.Clip(u.OldImages), image)
		}
		return u
	}
	for name := range users {
		if u, known := c.Units[name]; known {
			c.Units[name] = outdated(u)
		}
	}
	for i, u := range c.Instances {
		_, hasFile := c.Units[u.Name]
		if of, _ := u.Name.Template(); users[u.Name] || users[of] && !hasFile {
			c.Instances[i] = outdated(u)
		}
	}
}

// Action is what a step does to its unit.
type Action string

// The actions, as a plan is printed.
const (
	Keep    Action = ""
	Create  Action = "new"
	Replace Action = "changed"
	Start   Action = "started"
	Adopt   Action = "taken in" // the unit only joins the set
	Remove  Action = "removed"
)

// Step is what becomes of one unit.
type Step struct {
	File   // without a Text for a unit that is removed
	Action Action
	Change api.Change // zero if the action is Keep
	Before unit.Hash  // the text that the unit has now; empty: none
	Effect Effect     // on the unit, if it runs
	With   unit.Name  // of RestartsWith: the unit that takes it along
	Reason string     // of Unplaceable: why no machine fits

	Secrets []string // of which it gets the current revisions
	Images  []string // of which it gets the latest push

	generation uint64            // of the unit now; 0: there is none
	revision   registry.Revision // of its record
	starts     bool              // it is to be launched
	again      bool              // it is, but has failed or was stopped
	alike      bool              // both texts mean the same to machines
	awaitsRun  bool              // see AwaitsRun
	awaited    uint64            // the generation of an earlier start that has no result yet; 0: there is none
}

// Plan has a step for each file, in their order, then for each unit that is removed.
type Plan []Step

// NewPlan returns the steps that make the cluster match the set.
func NewPlan(set Set, c Cluster) (Plan, error) {
	given := namesOf(set.Files)
	known := make(map[unit.Name]api.Unit, len(c.Units))
	maps.Copy(known, c.Units)
	for _, u := range c.Instances {
		known[u.Name] = u
	}
	if err := checkNamesake(set, given, c.Members); err != nil {
		return nil, err
	}
	files := slices.Concat(set.Files, followers(set, given, c))
	if err := checkRenamed(set, files, known); err != nil {
		return nil, err
	}
	if err := checkOwners(set.Name, files, known); err != nil {
		return nil, err
	}
	byOthers := StartedByOthers(files)
	plan := make(Plan, 0, len(files))
	var same bundle.Alike
	for _, f := range files {
		given[f.Name] = true
		u := known[f.Name]
		if !exists(u) {
			u = api.Unit{}
		}
		alike := u.Hash != "" && same.Same(u.Hash, f.Hash, func(h unit.Hash) []byte {
			if h == f.Hash {
				return f.Bytes
			}
			return c.Texts[h]
		})
		if f.follows {
			plan = append(plan, planUnit(u.Set, f, u, alike, false))
			continue
		}
		plan = append(plan, planUnit(set.Name, f, u, alike, !byOthers[f.Name] && !f.Name.IsTemplate() && !f.options().Submitted))
	}
	removed := map[unit.Name]bool{}
	for _, u := range c.Members {
		if !given[u.Name] {
			plan = append(plan, Step{File: File{Name: u.Name}, Action: Remove, Change: api.Change{Name: u.Name, Target: api.TargetGone}, generation: u.Generation, revision: u.Revision})
			removed[u.Name] = true
		}
	}
	plan.markRestarts(known)
	if err := checkRemovals(removed, files); err != nil || !slices.ContainsFunc(plan, func(s Step) bool { return s.Action != Keep }) {
		return plan, err
	}
	_, err := Order(files)
	return plan, err
}

func exists(u api.Unit) bool { return u.Known && u.Target != api.TargetGone }

// followers are the instances that have their text from a template among the files, though
// no file asks for them. Instances of other sets are left alone.
func followers(set Set, given map[unit.Name]bool, c Cluster) (all []File) {
	templates := map[unit.Name]*Text{}
	for _, f := range set.Files {
		if f.Name.IsTemplate() {
			templates[f.Name] = f.Text
		}
	}
	for _, u := range c.Instances {
		of, _ := u.Name.Template()
		if given[u.Name] || !exists(u) || set.Name != "" && u.Set != "" || !u.Behind && u.Hash != c.Units[of].Hash {
			continue
		}
		all = append(all, File{u.Name, templates[of], true})
	}
	return all
}

// planUnit says what happens to one unit. u is the unit as it is now, or zero if there is
// none. alike says that its text and the file's mean the same to machines.
func planUnit(set string, f File, u api.Unit, alike, starts bool) Step {
	alike = alike && len(u.OldImages) == 0
	newSecrets := slices.ContainsFunc(u.OldSecrets, func(name string) bool { return name != f.Runs().OnlyForBackup(f.Name) })
	s := Step{File: f, Images: u.OldImages, Before: u.Hash, generation: u.Generation, revision: u.Revision, starts: starts, alike: alike && !newSecrets, Secrets: u.OldSecrets, Change: api.Change{Name: f.Name, Set: set}}
	s.awaitsRun = AwaitsRun(u)
	started := u.Target == api.TargetLaunched
	if starts && started {
		now := Goal{Verb: VerbStart, Name: u.Name, Generation: u.Generation}.Concluded(u)
		failed := now.Err != nil && now.Machine != "" || u.Failure != "" // a failed job may have lost its machine
		if failed || now.Done && now.Err == nil && f.staysUp() && isDown(u) {
			started, s.again = false, true // the unit that it lacked, or that stopped it, may be there now
		} else if now.Err != nil || !now.Done {
			s.awaited = u.Generation
		}
	}
	if starts && !started {
		s.Action, s.Change.Target = Start, api.TargetLaunched
	}
	switch {
	case !u.Known:
		s.Action, s.Change.File = Create, f.Hash
	case u.Hash != f.Hash:
		s.Action, s.Change.File, s.Change.Replace = Replace, f.Hash, true
		if starts && u.Finished && !alike { // a job's new text is a new run
			s.Change.Target = api.TargetLaunched
		}
	case len(u.OldSecrets)+len(u.OldImages) > 0:
		s.Action, s.Change.NewSecrets, s.Change.NewImages = Replace, len(u.OldSecrets) > 0, len(u.OldImages) > 0
		if starts && u.Finished && !alike { // and so is its new image
			s.Change.Target = api.TargetLaunched
		}
	case s.Action == Keep && set != "" && u.Set != set:
		s.Action = Adopt
	case s.Action == Keep:
		s.Change = api.Change{}
	}
	return s
}

// isDown says whether a unit that was started is stopped: with one that it requires,
// or by systemctl.
func isDown(u api.Unit) bool {
	return slices.ContainsFunc(u.States, func(s api.UnitState) bool { return s.Assigned == api.TargetLaunched && s.Active == "inactive" })
}

// checkNamesake refuses a directory that would replace all of a set: most likely that
// came from another directory of the same name, such as ./deploy of another project.
func checkNamesake(set Set, given map[unit.Name]bool, members []api.Unit) error {
	// Every compose project of that name has the same default network.
	members = slices.DeleteFunc(slices.Clone(members), func(u api.Unit) bool { return u.Overlay && given[u.Name] })
	if set.Named || len(members) == 0 || slices.ContainsFunc(members, func(u api.Unit) bool { return given[u.Name] }) {
		return nil
	}
	if set.Renamed {
		return problem(api.ExitRefused, "apply: the application %s has %s and none of these units, so it seems to belong to another directory; choose another name for --as, or destroy that application first",
			set.Name, members[0].Name)
	}
	return problem(api.ExitRefused, "apply: the application %s has %s and none of these units, so it seems to belong to another directory; name an application for this directory: --set NAME; to replace that application: --set %s",
		set.Name, members[0].Name, set.Name)
}

// checkRenamed refuses a unit whose name, with its prefix, is that of another set's unit.
func checkRenamed(set Set, files []File, known map[unit.Name]api.Unit) error {
	for _, f := range files {
		if u := known[f.Name]; set.Renamed && exists(u) && u.Set != "" && u.Set != set.Name {
			return api.BadRequest("%s:1: with its prefix the unit is %s, which belongs to the application %s; rename the file, or choose another name for --as", f.Path, f.Name, u.Set)
		}
	}
	return nil
}

// checkOwners refuses files whose units belong to other sets, with one error for each set.
func checkOwners(set string, files []File, known map[unit.Name]api.Unit) error {
	owned := map[string][]unit.Name{}
	for _, f := range files {
		if u := known[f.Name]; exists(u) && u.Set != "" && u.Set != set && set != "" {
			owned[u.Set] = append(owned[u.Set], f.Name)
		}
	}
	var errs []error
	for _, owner := range slices.Sorted(maps.Keys(owned)) {
		names, what := owned[owner], "it belongs"
		if len(names) == 2 {
			what = "it and 1 other unit belong"
		} else if len(names) > 2 {
			what = fmt.Sprintf("it and %d other units belong", len(names)-1)
		}
		errs = append(errs, problem(api.ExitFailed, "apply %s: %s to the application %s, and nothing was changed; "+
			"for a second copy, use --as NAME; if these are all the files of that application: --set %[3]s", names[0], what, owner))
	}
	return errors.Join(errs...)
}

// checkRemovals refuses to remove a unit that one of the files requires: most often that
// unit's file was only renamed.
func checkRemovals(removed map[unit.Name]bool, files []File) error {
	if len(removed) == 0 {
		return nil
	}
	var errs []error
	for _, f := range files {
		l, err := container.Load(f.Name, f.Bytes)
		if err != nil || f.options().Submitted {
			continue
		}
		for _, name := range l.File.Required(f.Name) {
			if removed[name] {
				delete(removed, name)
				errs = append(errs, api.BadRequest("%s: it needs %s, which has no file here any more; keep that file, or name another unit", f.Path, name))
			}
		}
	}
	return errors.Join(errs...)
}

// Changes returns the changes to send to the cluster.
func (p Plan) Changes() (changes []api.Change) {
	for _, s := range p {
		if s.Action != Keep {
			changes = append(changes, s.Change)
		}
	}
	return changes
}

// AwaitsRun reports whether an earlier change of one of the plan's units still waits for the end of a run.
func (p Plan) AwaitsRun() bool {
	return slices.ContainsFunc(p, func(s Step) bool { return s.awaitsRun })
}

// Revision returns the revision of the registry at which the plan's units last changed.
func (p Plan) Revision() (last registry.Revision) {
	for _, s := range p {
		last = max(last, s.revision)
	}
	return max(last, 1) // 0 would be no condition
}

// Awaited returns the goals of unchanged units whose earlier start has no result yet.
func (p Plan) Awaited() (goals []Goal) {
	for _, s := range p {
		if s.Action == Keep && s.awaited > 0 {
			goals = append(goals, Goal{Verb: VerbStart, Applied: true, Name: s.Name, Generation: s.awaited})
		}
	}
	return goals
}

// Goals returns what to wait for, given the cluster's answer to the plan's changes.
func (p Plan) Goals(applied api.Applied) []Goal {
	goals := p.Awaited()
	for i, change := range p.Changes() {
		g := Goal{Verb: VerbStart, Applied: true, Name: change.Name}
		if i < len(applied.Units) {
			g.Generation = applied.Units[i].Generation
			if change.Target == "" && applied.Units[i].Target != api.TargetLaunched {
				continue // another unit starts it
			}
		}
		if change.Target == api.TargetGone {
			g.Verb = VerbDestroy
		}
		goals = append(goals, g)
	}
	return goals
}
