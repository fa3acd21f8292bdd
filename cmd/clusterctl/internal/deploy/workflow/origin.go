package workflow

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
)

// composeFile is what a release records of the arguments; empty for unit files.
func composeFile(env *unitfile.Environment) string {
	if !env.Compose.IsFound() {
		return ""
	}
	return compose.Identity(env.Compose.Request.Files[0])
}

// checkOrigin refuses a plan that would replace a compose project by mistake.
func (a *attempt) checkOrigin(set deploy.Set, members []api.Unit, args []string) error {
	if !a.env.Compose.IsFound() {
		return checkUnreadProject(set, members, compose.Beside(args))
	}
	if set.Named || set.Renamed || len(members) == 0 {
		return nil
	}
	var releases []api.Release
	if a.set != nil {
		releases = a.set.Begun().Releases
	}
	return checkSameFile(set.Name, composeFile(a.env), releases, a.plan)
}

// checkSameFile refuses a second compose file for a project. All files of a directory have its name
// for their project, and would take each other's volumes.
func checkSameFile(set, file string, releases []api.Release, plan deploy.Plan) error {
	does := func(action deploy.Action) bool {
		return slices.ContainsFunc(plan, func(s deploy.Step) bool { return s.Action == action })
	}
	before := ""
	if i := slices.IndexFunc(releases, func(r api.Release) bool { return r.State != api.ReleaseRolledBack }); i >= 0 {
		before = releases[i].ComposeFile
	}
	origin := "came from " + before
	switch swapsUnits := does(deploy.Remove) && does(deploy.Create); {
	case before == "" && file != compose.UsualName && swapsUnits: // the application's release names no file
		origin = "has other services, and may have come from another file"
	case before == "", before == file, len(plan.Changes()) == 0:
		return nil
	}
	return cli.Failure(api.ExitRefused, "apply %s: the project %s %s; give this file a project of its own with name: or --set NAME; to replace that project and take its volumes: --set %[2]s", file, set, origin)
}

// checkUnreadProject refuses to remove all services of a project whose compose file is still there.
// It is not read once a unit, such as a timer, is put beside it.
func checkUnreadProject(set deploy.Set, members []api.Unit, unread []string) error {
	if len(unread) == 0 {
		return nil
	}
	services := slices.DeleteFunc(slices.Clone(members), func(u api.Unit) bool {
		isService := strings.HasPrefix(string(u.Name), set.Name+"-") && strings.HasSuffix(u.Description, " of "+set.Name)
		return !isService || u.Target == api.TargetGone
	})
	stays := func(u api.Unit) bool {
		return slices.ContainsFunc(set.Files, func(f deploy.File) bool { return f.Name == u.Name })
	}
	if len(services) == 0 || slices.ContainsFunc(services, stays) {
		return nil
	}
	return cli.UsageError("apply: all services of the project %s would be removed, since %s is not read beside unit files; name that file first, or delete it to replace the project", set.Name, unread[0])
}
