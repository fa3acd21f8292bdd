package unitcmd

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/setorigin"
	"github.com/clusterd/clusterd/cmd/clusterctl/unitdir"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/deploy"
	"github.com/clusterd/clusterd/registry/status/phrase"
	"github.com/clusterd/clusterd/unit"
)

// A set is named after its directory, so shop/deploy and blog/deploy mean the same set, and the plan
// for one of them removes the units of the other. The set's origin tells them apart.

// checkTakeover refuses a plan that removes units of a set from another origin, and chooses the origin
// that the release records. A set keeps its origin until the user names the set.
func (a *application) checkTakeover(ctx context.Context, set deploy.Set, args []string) error {
	if a.set == nil || !a.hasWork() {
		return nil
	}
	var here setorigin.Checkout
	if dir := a.originDirectory(args); dir != "" {
		here = setorigin.Find(ctx, dir)
	}
	recorded := setorigin.Recorded(*a.set)
	isEmpty := len(a.members) == 0 // its units were destroyed one by one
	switch {
	case set.Named || isEmpty:
		a.origin = &here.Origin
		return nil
	case !here.Differs(ctx, recorded):
		a.origin = new(here.Completed(recorded))
		return nil
	}
	a.origin = &recorded
	difference := fmt.Sprintf("the set %s came from %s, but these files come from %s",
		set.Name, setorigin.Describe(recorded), setorigin.Describe(here.Origin))
	other, same := a.setAdvice(set)
	if removed := a.removedUnits(); len(removed) > 0 {
		const format = "apply: %s, and would remove %s; nothing was changed; give them a set of their own: %s; to replace that set: %s"
		return cli.Failure(api.ExitRefused, format, difference, phrase.SomeOf(removed), other, same)
	}
	a.p.Warn(fmt.Sprintf("%s; if they are another application, use %s; if the set has moved, use %s", difference, other, same))
	return nil
}

// setAdvice returns the flags that choose another set, and those that name this one.
func (a *application) setAdvice(set deploy.Set) (other, same string) {
	name := phrase.ShellWord(set.Name)
	switch {
	case a.selection != nil:
		return "-p NAME", "-p " + name
	case set.Renamed:
		return "--as NAME", "--as " + name + " --set " + name
	}
	return "--set NAME", "--set " + name
}

// originDirectory returns the directory whose place in a repository is the origin; empty for standard input.
func (a *application) originDirectory(args []string) string {
	if a.env.Compose.IsFound() {
		args = a.env.Compose.Request.Files[:1]
	}
	directories := slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return !unitdir.IsDirectory(arg) })
	switch {
	case len(directories) > 0 && a.env.As != "": // the others are overlays
		return directories[0]
	case len(directories) > 0: // their order has no meaning
		return slices.Min(directories)
	case args[0] == "-":
		return ""
	}
	return filepath.Dir(args[0])
}

func (a *application) removedUnits() (names []unit.Name) {
	for _, s := range a.plan {
		if s.Action == deploy.Remove {
			names = append(names, s.Name)
		}
	}
	return names
}

// warnOfRemovals warns if the plan removes at least half of the set. A template and its instances
// count once, so fewer instances are no reason.
func (a *application) warnOfRemovals() {
	removed := a.removedUnits()
	goes := make(map[unit.Name]bool, len(removed))
	for _, name := range removed {
		goes[name] = true
	}
	families := map[unit.Name]bool{}
	staying := map[unit.Name]bool{}
	for _, u := range a.members {
		family := u.Name
		if template, isInstance := u.Name.Template(); isInstance {
			family = template
		}
		families[family] = true
		if !goes[u.Name] {
			staying[family] = true
		}
	}
	if len(removed) == 0 || 2*len(staying) > len(families) {
		return
	}
	const format = "this removes %d of the %d units of the set %s: %s; check that these are the files of that set"
	a.p.Warn(fmt.Sprintf(format, len(removed), len(a.members), a.members[0].Set, phrase.SomeOf(removed)))
}
