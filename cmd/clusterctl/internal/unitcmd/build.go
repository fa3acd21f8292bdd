package unitcmd

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/imagecmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/imagecmd/builder"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/imagetags"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/deploy"
	"github.com/clusterd/clusterd/unit"
)

// building is the part of an apply that builds the images of .build files.
type building struct {
	rebuild      bool
	setName      string
	architecture string
	due          []dueBuild
}

// dueBuild is a build whose result the cluster lacks.
type dueBuild struct {
	builder.Builder
	hash string
}

// planBuilds finds the builds that are due, and notes in cluster which units will lack their images.
func (a *application) planBuilds(ctx context.Context, builds []*builder.Build, set deploy.Set, cluster deploy.Cluster) (err error) {
	if len(builds) == 0 {
		return nil
	}
	if a.setName = set.Name; set.Name == "" || len(set.Files) == 0 {
		return cli.UsageError("apply %s: its image is built for the units of a set; apply a directory that has it and these units", builds[0].Path)
	}
	has, err := api.ImagesCall.Do(ctx, a.client, api.None{})
	if err == nil {
		a.architecture, err = imagecmd.Architecture(ctx, a.client)
	}
	if err != nil {
		return fmt.Errorf("apply %s: %w", builds[0].Path, err)
	}
	tags := imagetags.Of(set.Files)
	for _, b := range builds {
		users := map[unit.Name]bool{}
		for _, t := range tags {
			if b.Makes(t.Name) {
				maps.Copy(users, t.Users)
			}
		}
		if len(users) == 0 {
			a.p.Note("clusterctl: note: %s is not built: no unit has its image in Image= or Mount=, or only with Pull=never", b.Path)
			continue
		}
		hash, err := b.Hash(a.architecture)
		if err != nil {
			return cli.UsageError("apply %s: %v", b.Path, err)
		}
		if !a.rebuild && slices.ContainsFunc(has.Images, func(i api.Image) bool {
			return i.Origin == api.ImagePushed && i.Set == set.Name && i.Build == hash && b.Makes(i.Name)
		}) {
			continue
		}
		tool, err := b.Builder(ctx)
		if err != nil {
			return fmt.Errorf("build %w", err)
		}
		a.due = append(a.due, dueBuild{tool, hash})
		cluster.Outdate(b.Tag, users)
	}
	return nil
}

// Build builds images of a set's units, even if their files are unchanged, and pushes them. It changes no unit.
func Build(ctx context.Context, p *cli.Program, client *api.Client, set deploy.Set, builds []*builder.Build) error {
	a := application{p: p, client: client, building: building{rebuild: true}}
	if err := a.planBuilds(ctx, builds, set, deploy.Cluster{}); err != nil {
		return err
	}
	return a.build(ctx)
}

// build builds and pushes the images that are due.
func (a *application) build(ctx context.Context) error {
	for _, b := range a.due {
		archive, err := b.Run(ctx, a.architecture, b.hash, a.p.Stderr)
		if err == nil {
			err = imagecmd.Push{Program: a.p, Client: a.client, Name: b.Tag, Set: a.setName, Build: b.hash,
				Copies: api.ImageCopiesDefault, Keep: api.ImageKeepDefault, Timeout: imagecmd.CopiesTimeout}.File(ctx, archive)
		}
		if err != nil {
			return fmt.Errorf("build %s: %w; no unit was changed", b.Path, err)
		}
	}
	return nil
}
