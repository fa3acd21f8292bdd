package workflow

import (
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// Selection limits an apply to some services of a compose project. The application's other units stay as
// they are.
type Selection struct {
	// Services has all services of the files; true: it is applied.
	Services map[string]bool
	// RemoveOrphans removes the services that the files no longer have.
	RemoveOrphans bool
	// WatchStarts asks to check the routes of the services after their start.
	WatchStarts bool
}

// divide returns the members without the files' services that are not applied, the members that stay
// as they are, and whether any member is a service of the files.
func (s *Selection) divide(
	set deploy.Set, members []api.Unit,
) (planned []api.Unit, kept map[unit.Name]bool, related bool) {
	kept = map[unit.Name]bool{}
	for _, u := range members {
		service := cli.ServiceOf(u)
		applied, known := s.Services[service]
		isOrphan := service != "" && !known
		goes := isOrphan && s.RemoveOrphans
		kept[u.Name] = !applied && !goes
		related = related || known
		if applied || !known {
			planned = append(planned, u)
		}
	}
	for _, f := range set.Files {
		delete(kept, f.Name)
	}
	return planned, kept, related
}

// releaseUnits are all units that the application has after the release.
func (a *attempt) releaseUnits() []api.ReleaseUnit {
	units := a.plan.Units()
	for _, u := range a.kept {
		units = append(units, api.ReleaseUnit{Name: u.Name, File: u.Hash, Keep: true})
	}
	return units
}
