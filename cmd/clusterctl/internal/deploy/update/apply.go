package update

import (
	"cmp"
	"context"
	"fmt"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// Apply sends a request and, unless wait says otherwise, waits until the units of
// the names have reached what the verb promises; those without a name in names
// are submitted only. Notes about a unit's text name its file, if it has one in
// files.
func Apply(
	ctx context.Context, p *cli.Program, client *api.Client, verb string, request api.Apply,
	names []unit.Name, files map[unit.Name]string, wait *await.Flags,
) error {
	if len(request.Changes) == 0 {
		unitreport.ConcludeUnchanged(p)
		return nil
	}
	u, err := New(ctx, p, client, verb, request, wait)
	if err != nil {
		return err
	}
	u.Accepted = func(applied api.Applied) []deploy.Goal {
		NoteApplied(p, applied, files)
		if verb == "start" {
			NoteOutdated(p, applied.Units, false)
		}
		for _, c := range request.Changes {
			if c.Name.IsTemplate() && c.File != "" && c.Replace {
				noteInstances(ctx, p, client, verb, c, files[c.Name])
			}
		}
		return u.goalsOf(request.Changes, names, applied)
	}
	return u.Send(ctx, request)
}

// goalsOf returns the goals for [Apply], and prints the units that are not waited for.
func (u Update) goalsOf(changes []api.Change, names []unit.Name, applied api.Applied) (goals []deploy.Goal) {
	for i, name := range names {
		g := deploy.Goal{Verb: deploy.Verb(u.Verb), Name: changes[i].Name}
		target := api.TargetInactive
		isUpdated := false
		if i < len(applied.Units) {
			after := applied.Units[i]
			g.Generation = after.Generation
			target = cmp.Or(after.Target, target)
			isUpdated = u.Replaced[g.Name] != "" && after.Rollout != nil
		}
		switch {
		case u.Wait != nil && isUpdated: // whatever the verb promises, the new version may be rolled back
			g.Verb = deploy.VerbStart
			g.Typed = u.Verb
			goals = append(goals, g)
		case name == "":
			fmt.Fprintf(u.Program.Stdout, "Unit %s submitted\n", g.Name)
		case u.Wait == nil:
			fmt.Fprintf(u.Program.Stdout, "Unit %s %s\n", name, target)
		default:
			goals = append(goals, g)
		}
	}
	return goals
}
