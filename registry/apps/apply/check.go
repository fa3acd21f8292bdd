package apply

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// usable returns nil if a file that was accepted earlier works for the unit.
// Problems that only newer software finds in it block nothing.
func usable(name unit.Name, src []byte) error {
	f, err := unit.Parse(string(name), src)
	if err != nil {
		return err
	}
	if _, err := f.Options(name); err != nil {
		return err
	}
	_, err = container.Load(name, src)
	return err
}

// checkFiles refuses files that are new to their units when anything is wrong with
// them, and notes what is worth knowing about the others: once for a file, however
// many instances of a template have it.
func (c *checker) checkFiles() error {
	noted, changes := map[string]bool{}, sync.OnceValue(c.changesByName)
	note := func(file unit.Hash, what, text string) {
		if key := string(file) + what; !noted[key] {
			noted[key] = true
			c.notes = append(c.notes, text)
		}
	}
	done := map[checkGroup]bool{}
	for _, change := range c.Changes {
		f := c.parsed[change.Name]
		if f == nil || isFileOf(c.snapshot.View, change.Name, change.File) {
			continue
		}
		c.fresh = append(c.fresh, change)
		group := c.groupOf(change)
		if done[group] {
			continue
		}
		done[group] = true
		problems := checkFile(change.Name, f, c.hosts, c.AllowUnknown)
		if err := unit.Errors(problems); err != nil {
			return api.BadRequest("%v", withAllowUnknownHint(err, change.Name, f, c.hosts))
		}
		for _, p := range problems {
			note(change.File, fmt.Sprint(p.Line, p.What), p.Error())
		}
		if asksForMoreThanBoot(f.Install(change.Name)) {
			note(change.File, "[Install]", fmt.Sprintf("%s: [Install] is not enabled on machines; only a unit of the cluster that it names, on the same machine, starts it", change.Name))
		}
		for _, d := range f.Dependencies(change.Name) {
			if d.Kind == unit.Triggers && d.Unit.IsTemplate() && !change.Name.IsTemplate() {
				note(change.File, d.Kind, fmt.Sprintf("%s:%d: for each connection systemd starts an instance of %s; the cluster doesn't bring that template to the machine, so install it there, or set Accept=no", change.Name, d.Line, d.Unit))
			}
		}
		for _, d := range f.Handlers(change.Name) {
			if text := c.handlerNote(c.snapshot.View, changes(), change.Name, d); text != "" {
				note(change.File, fmt.Sprint(d.Line, d.Kind, d.Unit.Prefix()), text)
			}
		}
		if _, known := c.needs[change.File]; !known && !c.AllowUnknown {
			c.needs[change.File] = container.Needs(change.Name, f)
		}
	}
	return nil
}

// atBoot are the targets that machines reach as they boot. A unit wanted by one
// of them runs whenever the machine does, and the cluster already takes care of
// that.
var atBoot = []unit.Name{
	"basic.target", "default.target", "graphical.target", "local-fs.target", "machines.target", "multi-user.target", "network.target",
	"network-online.target", "paths.target", "remote-fs.target", "slices.target", "sockets.target", "swap.target", "sysinit.target", "timers.target",
}

// asksForMoreThanBoot says whether part of an [Install] section has no effect on
// a machine where nobody enables the unit.
func asksForMoreThanBoot(i unit.Install) bool {
	by := slices.Concat(i.WantedBy, i.RequiredBy, i.UpheldBy)
	return len(i.Alias) > 0 || len(i.Also) > 0 || slices.ContainsFunc(by, func(n unit.Name) bool { return !slices.Contains(atBoot, n) })
}

// brings says whether there is a file that is new to its unit.
func (c *changeSet) brings(view registry.View) bool {
	return slices.ContainsFunc(c.Changes, func(change api.Change) bool {
		return c.parsed[change.Name] != nil && !isFileOf(view, change.Name, change.File)
	})
}

// isFileOf says whether a unit has the file already.
func isFileOf(view registry.View, name unit.Name, file unit.Hash) bool {
	u := registry.Lookup[registry.Unit](view, registry.UnitKey(name))
	return u != nil && unit.Hash(u.File) == file && u.Target != registry.Target_GONE
}

// checkFile checks a file against the newest systemd among the machines the
// unit may be placed on. What only an older systemd would ignore is a warning,
// because the unit is not placed there. A problem names a machine if a newer
// systemd, which no machine has, would accept the line.
func checkFile(name unit.Name, f *unit.File, hosts hosts, allowUnknown bool) []unit.Problem {
	check := func(systemd int) []unit.Problem {
		return container.Check(name, f, unit.CheckOptions{Systemd: systemd, AllowUnknown: allowUnknown})
	}
	same := func(p unit.Problem) func(unit.Problem) bool {
		return func(q unit.Problem) bool { return q.Line == p.Line && q.Warning == p.Warning }
	}
	versions := hosts.candidates(name, f).versions
	if len(versions) == 0 {
		return check(0)
	}
	problems := check(versions[0].systemd)
	if len(problems) > 0 {
		anywhere := check(0)
		for i, p := range problems {
			if !slices.ContainsFunc(anywhere, same(p)) {
				problems[i].What = versions[0].String() + ": " + p.What
			}
		}
	}
	if unit.Errors(problems) != nil {
		return problems
	}
	for _, older := range versions[1:] {
		for _, p := range check(older.systemd) {
			if slices.ContainsFunc(problems, same(p)) {
				continue
			}
			if p.What = older.String() + ": " + p.What; !p.Warning {
				p.Warning, p.Fix = true, "it will not be placed there; to have it ignored there: --allow-unknown"
			}
			problems = append(problems, p)
		}
	}
	return problems
}

// withAllowUnknownHint adds a hint that a file's problems can be allowed, if it has no
// other problems.
func withAllowUnknownHint(err error, name unit.Name, f *unit.File, hosts hosts) error {
	if unit.Errors(checkFile(name, f, hosts, true)) != nil {
		return err
	}
	return fmt.Errorf("%w\nto accept lines that systemd ignores: --allow-unknown", err)
}

// checkGroup is a set of changes whose files pass or fail the checks together, so that one of
// them stands for all. Checking each of 100,000 instances takes half a minute.
type checkGroup struct {
	name   unit.Name // the unit, or the template of numbered instances
	digits int       // of the instances' numbers: names that are made from them have limits
	file   unit.Hash
}

// perInstance finds what can make a text mean different things for different instances: a
// specifier, or the name of a numbered instance. A description may be anything.
var (
	perInstance     = lazy.Regexp(`%[a-zA-Z]|@[0-9]`)
	descriptionLine = lazy.Regexp(`(?m)^Description=.*$`)
)

// groupOf returns the group of a change that brings a file.
func (c *changeSet) groupOf(change api.Change) checkGroup {
	template, _ := change.Name.Template()
	number, _ := change.Name.Instance()
	if number == "" || strings.Trim(number, "0123456789") != "" {
		return checkGroup{name: change.Name}
	}
	differs, known := c.perInstance[change.File]
	if !known {
		differs = perInstance().Match(descriptionLine().ReplaceAll(c.Files[change.File], nil))
		c.perInstance[change.File] = differs
	}
	if differs {
		return checkGroup{name: change.Name}
	}
	return checkGroup{template, len(number), change.File}
}

// changesByName are the changes of the request.
func (c *changeSet) changesByName() map[unit.Name]api.Change {
	changes := map[unit.Name]api.Change{}
	for _, change := range c.Changes {
		changes[change.Name] = change
	}
	return changes
}

// handlerNote says why a unit in OnFailure= or OnSuccess= may not be there when it is needed;
// empty if it will be. A target is taken to be the machine's own.
func (c *changeSet) handlerNote(view registry.View, changes map[unit.Name]api.Change, user unit.Name, d unit.Dependency) string {
	has := func(name unit.Name) (target registry.Target, file unit.Hash) {
		u := registry.Lookup[registry.Unit](view, registry.UnitKey(name))
		target, file = u.GetTarget(), unit.Hash(u.GetFile())
		change := changes[name]
		if change.File != "" {
			file = change.File
		}
		switch {
		case change.Target == api.TargetLaunched:
			target = registry.Target_LAUNCHED
		case change.Target == api.TargetGone, target == registry.Target_GONE && change.File == "":
			file = ""
		case change.Target != "":
			target = registry.Target_LOADED
		}
		return target, file
	}
	where := fmt.Sprintf("%s:%d: %s= names %s", user, d.Line, d.Kind, d.Unit)
	target, file := has(d.Unit)
	if file == "" {
		lacking := d.Unit
		if template, ok := d.Unit.Template(); ok {
			lacking = template
			_, file = has(template)
			if set := registry.Lookup[registry.Unit](view, registry.UnitKey(template)).GetSet(); file != "" && ownership.IsDeployed(view, set) {
				return fmt.Sprintf("%s, which is not created automatically, because deployers change the application %s; submit %s", where, set, d.Unit)
			}
		}
		if file != "" || d.Unit.Type() == "target" {
			return ""
		}
		return fmt.Sprintf("%s, which the cluster doesn't have; submit %s, unless each machine has its own", where, lacking)
	}
	f, err := unit.Parse(string(d.Unit), c.text(view, file))
	if err != nil || target != registry.Target_LAUNCHED || f.IsJob() {
		return ""
	}
	if options, _ := f.Options(d.Unit); options.Global {
		return ""
	}
	return fmt.Sprintf("%s, which is started, and so is on one machine only; to have it wherever it is needed: clusterctl unload %s", where, d.Unit)
}
