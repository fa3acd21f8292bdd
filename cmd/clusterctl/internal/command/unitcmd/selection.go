package unitcmd

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// Selection limits an apply to some services of a compose project. The set's other units stay as they are.
type Selection struct {
	Request compose.Request
	// Services has all services of the files; true: it is applied.
	Services map[string]bool
	// RemoveOrphans removes the services that the files no longer have.
	RemoveOrphans bool
	// WatchStarts asks to check the routes of the services after their start.
	WatchStarts bool
}

// NewApply builds the command apply for the selection, which takes the place of its arguments.
func (s *Selection) NewApply(p *cli.Program) *cobra.Command { return newApply(p, s) }

// makePlan plans the units, and refuses to replace another project.
func (a *application) makePlan(set deploy.Set, cluster deploy.Cluster, args []string) (err error) {
	members, planned := cluster.Members, set
	var kept map[unit.Name]bool
	if a.selection != nil {
		// The plan first has the units that the files lack: they show a project from another directory.
		var related bool
		cluster.Members, kept, related = a.selection.divide(set, members)
		planned.Named = set.Named || related
	}
	if a.plan, err = deploy.NewPlan(planned, cluster); err != nil {
		return err
	}
	if err := a.checkOrigin(set, members, args); err != nil {
		return err
	}
	a.plan = slices.DeleteFunc(a.plan, func(s deploy.Step) bool { return kept[s.Name] })
	for _, u := range members {
		if kept[u.Name] && u.Target != api.TargetGone {
			a.kept = append(a.kept, u)
		}
	}
	return nil
}

// divide returns the members without the files' services that are not applied, the members that stay
// as they are, and whether any member is a service of the files.
func (s *Selection) divide(set deploy.Set, members []api.Unit) (planned []api.Unit, kept map[unit.Name]bool, related bool) {
	kept = map[unit.Name]bool{}
	for _, u := range members {
		service := cli.ServiceOf(u)
		applied, known := s.Services[service]
		isOrphan := service != "" && !known
		goes := isOrphan && s.RemoveOrphans
		kept[u.Name], related = !applied && !goes, related || known
		if applied || !known {
			planned = append(planned, u)
		}
	}
	for _, f := range set.Files {
		delete(kept, f.Name)
	}
	return planned, kept, related
}

// releaseUnits are all units that the set has after the release.
func (a *application) releaseUnits() []api.ReleaseUnit {
	units := a.plan.Units()
	for _, u := range a.kept {
		units = append(units, api.ReleaseUnit{Name: u.Name, File: u.Hash, Keep: true})
	}
	return units
}
