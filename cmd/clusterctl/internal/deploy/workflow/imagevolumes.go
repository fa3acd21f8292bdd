package workflow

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

// imageVolumes gives the VOLUME paths of images a place for their data.
type imageVolumes struct {
	client *api.Client
	env    *unitfile.Environment

	cluster          imagevolumes.Cluster
	services         []imagevolumes.Service
	written, covered []unitfile.Source // the unit files before and after imagevolumes.Cover
}

// askAbout prepares the questions about an application's images. It keeps the earlier responses.
func (iv *imageVolumes) askAbout(set string, builds []*builder.Build) {
	answers := iv.cluster.Answers
	if answers == nil {
		answers = imagevolumes.Answers{}
	}
	iv.cluster = imagevolumes.Cluster{Client: iv.client, Set: set, Answers: answers, IsBuilt: func(image string) bool {
		return slices.ContainsFunc(builds, func(b *builder.Build) bool { return b.Makes(image) })
	}}
}

// addToProject converts the project again if its images declare volumes. Only the first
// conversion tells which images those are.
func (iv *imageVolumes) addToProject(ctx context.Context, p *cli.Program) error {
	c := &iv.env.Compose
	sources, err := c.Sources()
	if err != nil {
		return err
	}
	sources, builds, err := unitfile.TakeBuilds(sources)
	if err != nil {
		return err
	}
	if sources, err = iv.env.Change("apply", sources); err != nil {
		return err
	}
	serviceOf := map[string]string{}
	seen := map[string]bool{"": true}
	for _, u := range c.Project.Units {
		serviceOf[u.File] = u.Service
	}
	for _, d := range sources {
		if name := serviceOf[d.Arg]; !seen[name] {
			seen[name] = true
			iv.services = append(iv.services, imagevolumes.Service{Name: name, Unit: d.Name, Text: d.Text})
		}
	}
	iv.askAbout(c.Project.Name, builds)
	found, warnings, err := imagevolumes.OfProject(ctx, iv.cluster, iv.services)
	if err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	p.WarnEach(warnings)
	if len(found) == 0 {
		return nil
	}
	c.Request.ImageVolumes = found
	return c.Read(ctx)
}

// cover is [imagevolumes.Cover] for unit files.
func (iv *imageVolumes) cover(ctx context.Context, sources []unitfile.Source) ([]unitfile.Source, error) {
	covered, err := imagevolumes.Cover(ctx, iv.cluster, sources)
	iv.written = sources
	iv.covered = covered
	return covered, err
}

// review looks at the images that were just built or pulled, and says whether they outdate the plan.
func (iv *imageVolumes) review(ctx context.Context, p *cli.Program) (outdated bool, err error) {
	clear(iv.cluster.Answers)
	iv.askAbout(iv.cluster.Set, nil) // they are pushed now, so a missing response deserves its warning
	if !iv.env.Compose.IsFound() {
		covered, err := imagevolumes.Cover(ctx, iv.cluster, iv.written)
		if err != nil {
			return false, fmt.Errorf("apply: %w; no unit was changed", err)
		}
		isSame := func(x, y unitfile.Source) bool { return bytes.Equal(x.Text, y.Text) }
		return !slices.EqualFunc(covered, iv.covered, isSame), nil
	}
	found, warnings, err := imagevolumes.OfProject(ctx, iv.cluster, iv.services)
	if err != nil {
		return false, fmt.Errorf("apply: %w; no unit was changed", err)
	}
	p.WarnEach(warnings)
	return !maps.EqualFunc(found, iv.env.Compose.Request.ImageVolumes, func(x, y compose.ImageVolumes) bool {
		return slices.Equal(x.Paths, y.Paths) && x.Unchanged == y.Unchanged
	}), nil
}

// findLosses describes the data in a VOLUME without a volume that the plan would destroy.
func findLosses(project *compose.Project, plan deploy.Plan, members []api.Unit) []string {
	if project == nil || len(project.Unkept) == 0 {
		return nil
	}
	running := map[unit.Name]string{}
	for _, u := range members {
		if deploy.Runs(u) && !u.Finished {
			running[u.Name] = cli.ServiceOf(u)
		}
	}
	return imagevolumes.Losses(plan, running, project.Unkept)
}

func (a *attempt) refuseLosses() error {
	if len(a.losses) == 0 {
		return nil
	}
	return cli.Failure(api.ExitRefused, "apply: no service was changed: %s", strings.Join(a.losses, "\n"))
}
