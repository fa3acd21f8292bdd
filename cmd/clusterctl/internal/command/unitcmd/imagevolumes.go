package unitcmd

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/builder"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/imagevolumes"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// declaring is the part of an apply that looks after the VOLUME paths of images.
type declaring struct {
	imageCluster     imagevolumes.Cluster
	services         []imagevolumes.Service
	written, covered []unitfile.Source // the unit files before and after imagevolumes.Cover
	losses           []string          // for which the plan is refused
}

func (a *application) askImagesOf(set string, builds []*builder.Build) {
	answers := a.imageCluster.Answers
	if answers == nil {
		answers = imagevolumes.Answers{}
	}
	a.imageCluster = imagevolumes.Cluster{Client: a.client, Set: set, Answers: answers, IsBuilt: func(image string) bool {
		return slices.ContainsFunc(builds, func(b *builder.Build) bool { return b.Makes(image) })
	}}
}

// addImageVolumes converts the project again if its images declare volumes. Only the first
// conversion tells which images those are.
func (a *application) addImageVolumes(ctx context.Context) error {
	c := &a.env.Compose
	sources, err := c.Sources()
	if err != nil {
		return err
	}
	sources, builds, err := unitfile.TakeBuilds(sources)
	if err != nil {
		return err
	}
	if sources, err = a.env.Change("apply", sources); err != nil {
		return err
	}
	serviceOf, seen := map[string]string{}, map[string]bool{"": true}
	for _, u := range c.Project.Units {
		serviceOf[u.File] = u.Service
	}
	for _, d := range sources {
		if name := serviceOf[d.Arg]; !seen[name] {
			seen[name] = true
			a.services = append(a.services, imagevolumes.Service{Name: name, Unit: d.Name, Text: d.Text})
		}
	}
	a.askImagesOf(c.Project.Name, builds)
	found, warnings, err := imagevolumes.OfProject(ctx, a.imageCluster, a.services)
	if err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	a.p.WarnEach(warnings)
	if len(found) == 0 {
		return nil
	}
	c.Request.ImageVolumes = found
	return c.Read(ctx)
}

// coverImageVolumes is [imagevolumes.Cover] for unit files.
func (a *application) coverImageVolumes(ctx context.Context, sources []unitfile.Source) ([]unitfile.Source, error) {
	covered, err := imagevolumes.Cover(ctx, a.imageCluster, sources)
	a.written = sources
	a.covered = covered
	return covered, err
}

// coverToVerify is [imagevolumes.Cover] for verify, whose later calls report a cluster that does not answer.
func coverToVerify(ctx context.Context, p *cli.Program, set string, files []unitfile.Source) []unitfile.Source {
	client, err := p.Client()
	if err != nil {
		return files
	}
	covered, err := imagevolumes.Cover(ctx, imagevolumes.Cluster{Client: client, Set: set}, files)
	if err != nil {
		return files
	}
	return covered
}

// reviewBuilds looks at the images that were just built or pulled, and says whether they outdate the plan.
func (a *application) reviewBuilds(ctx context.Context) (outdated bool, err error) {
	if len(a.due)+len(a.pulled) == 0 {
		return false, nil
	}
	clear(a.imageCluster.Answers)
	a.askImagesOf(a.imageCluster.Set, nil) // they are pushed now, so a missing answer deserves its warning
	if !a.env.Compose.IsFound() {
		covered, err := imagevolumes.Cover(ctx, a.imageCluster, a.written)
		if err != nil {
			return false, fmt.Errorf("apply: %w; no unit was changed", err)
		}
		isSame := func(x, y unitfile.Source) bool { return bytes.Equal(x.Text, y.Text) }
		return !slices.EqualFunc(covered, a.covered, isSame), nil
	}
	found, warnings, err := imagevolumes.OfProject(ctx, a.imageCluster, a.services)
	if err != nil {
		return false, fmt.Errorf("apply: %w; no unit was changed", err)
	}
	a.p.WarnEach(warnings)
	return !maps.EqualFunc(found, a.env.Compose.Request.ImageVolumes, func(x, y compose.ImageVolumes) bool {
		return slices.Equal(x.Paths, y.Paths) && x.Unchanged == y.Unchanged
	}), nil
}

// findLosses notes the data in a VOLUME without a volume that the plan would destroy.
func (a *application) findLosses(members []api.Unit) {
	project := a.env.Compose.Project
	if project == nil || len(project.Unkept) == 0 {
		return
	}
	running := map[unit.Name]string{}
	for _, u := range members {
		if deploy.Runs(u) && !u.Finished {
			running[u.Name] = cli.ServiceOf(u)
		}
	}
	a.losses = imagevolumes.Losses(a.plan, running, project.Unkept)
}

func (a *application) refuseLosses() error {
	if len(a.losses) == 0 {
		return nil
	}
	return cli.Failure(api.ExitRefused, "apply: no service was changed: %s", strings.Join(a.losses, "\n"))
}
