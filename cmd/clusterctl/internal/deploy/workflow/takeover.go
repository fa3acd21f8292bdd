package workflow

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/apporigin"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/cmd/internal/unitdir"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// An application is named after its directory, so shop/deploy and blog/deploy mean the same application,
// and the plan for one of them removes or replaces the units of the other. The application's origin tells
// them apart.

// checkTakeover stops a plan that changes an application from another origin, and chooses the
// origin that the release records. An application keeps its origin until the user names the application.
func (a *attempt) checkTakeover(ctx context.Context) error {
	if a.set == nil || !a.hasWork() {
		return nil
	}
	set := a.target
	args := a.options.Args
	var here apporigin.Checkout
	if dir := originDirectory(a.env, args); dir != "" {
		here = apporigin.Find(ctx, dir)
	}
	recorded := apporigin.Recorded(*a.set)
	other, same := a.setAdvice(set)
	isEmpty := len(a.members) == 0 // it is new, or its units were destroyed one by one
	switch {
	case isEmpty:
		a.origin = &here.Origin
		return a.checkRenamedSet(ctx, set, here)
	case set.Named && here.Origin.Path == "" && hasOnlyUnitFiles(a.env, args): // its directory has not moved
		a.origin = &recorded
		return nil
	case set.Named:
		a.origin = &here.Origin
		return nil
	case !here.Differs(ctx, set.Name, recorded):
		a.origin = new(here.Completed(recorded))
		if here.Origin == (api.SetOrigin{}) || recorded == (api.SetOrigin{}) {
			a.otherSetFlag = other
		}
		return nil
	}
	difference := fmt.Sprintf("the application %s came from %s, but these files come from %s",
		set.Name, apporigin.Describe(recorded), apporigin.Describe(here.Origin))
	if removed := unitsWith(a.plan, deploy.Remove); len(removed) > 0 {
		difference += ", and would remove " + phrase.SomeOf(removed)
	} else if replaced := unitsWith(a.plan, deploy.Replace); len(replaced) > 0 {
		difference += ", and would replace " + phrase.SomeOf(replaced)
	}
	const format = "apply: %s; nothing was changed; give them an application of their own: %s; to replace that application: %s"
	return cli.Failure(api.ExitRefused, format, difference, other, same)
}

// adviseOnSet adds to a refusal for lost protections that the files may be meant for another application.
// Its own advice, --unprotect, would then destroy the other application.
func (a *attempt) adviseOnSet(err error) error {
	if a.otherSetFlag == "" || api.IDOf(err) != api.Unprotects {
		return err
	}
	const format = "%s; but if these files are unrelated, give them an application of their own: %s"
	return api.Unprotects.Errorf(format, err, a.otherSetFlag)
}

// setAdvice returns the flags that choose another application, and those that name this one.
func (a *attempt) setAdvice(set deploy.Set) (other, same string) {
	name := phrase.ShellWord(set.Name)
	switch {
	case a.options.Selection != nil:
		return "-p NAME", "-p " + name
	case set.Renamed:
		return "--as NAME", "--as " + name + " --set " + name
	}
	return "--set NAME", "--set " + name
}

// originDirectory returns the directory that is the origin; empty for standard input.
func originDirectory(env *unitfile.Environment, args []string) string {
	if env.Compose.IsFound() {
		args = env.Compose.Request.Files[:1]
	}
	directories := slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return !unitdir.IsDirectory(arg) })
	switch {
	case len(directories) > 0 && env.As != "": // the others are overlays
		return directories[0]
	case len(directories) > 0: // their order has no meaning
		return slices.Min(directories)
	case args[0] == "-":
		return ""
	}
	return filepath.Dir(args[0])
}

func hasOnlyUnitFiles(env *unitfile.Environment, args []string) bool {
	return !env.Compose.IsFound() && !slices.ContainsFunc(args, unitdir.IsDirectory)
}

func unitsWith(plan deploy.Plan, action deploy.Action) (names []unit.Name) {
	for _, s := range plan {
		if s.Action == action {
			names = append(names, s.Name)
		}
	}
	return names
}
