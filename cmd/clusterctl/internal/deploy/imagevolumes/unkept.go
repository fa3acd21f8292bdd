package imagevolumes

import (
	"context"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// isStarted says that a unit, or an instance of it, is to run.
func isStarted(name unit.Name, members []api.Unit) bool {
	return slices.ContainsFunc(members, func(u api.Unit) bool {
		return u.Target == api.TargetLaunched && isOrInstantiates(u.Name, name)
	})
}

func isOrInstantiates(u, name unit.Name) bool {
	template, _ := u.Template()
	return u == name || template == name
}

// added returns the paths that the running image is known to lack.
func (c Cluster) added(ctx context.Context, image string, paths []string, now deployed) []string {
	if len(paths) == 0 || image == now.Image && !now.outdated {
		return nil
	}
	had := c.askRunning(ctx, now)
	if had.err != nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(paths), func(p string) bool { return slices.Contains(had.Paths, p) })
}

// Losses returns those of a project's refusals that apply: the plan restarts, moves or renames the
// service. running has the service of each unit that runs.
func Losses(plan deploy.Plan, running map[unit.Name]string, unkept map[string][]string) (refusals []string) {
	stays := map[string]bool{} // so its removed units are surplus replicas
	for _, s := range plan {
		if s.Action != deploy.Remove {
			stays[running[s.Name]] = true
		}
	}
	for _, s := range plan {
		service := running[s.Name]
		ends := s.Effect == deploy.Restarts || s.Effect == deploy.RestartsWith || s.Effect == deploy.Moves
		// A unit that fits nowhere now may do so by its turn in the release.
		mayEnd := s.Effect == deploy.MayMove || s.Effect == deploy.Unplaceable
		if renamed := s.Action == deploy.Remove && !stays[service]; ends || mayEnd || renamed {
			refusals = append(refusals, unkept[service]...)
		}
	}
	slices.Sort(refusals)
	return slices.Compact(refusals)
}
