package unitcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/imagecmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/imagecmd/builder"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/run"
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
	for _, b := range builds {
		users := usersOf(b.Tag, set.Files)
		if len(users) == 0 {
			a.p.Note("clusterctl: note: %s is not built: no unit has its image in Image= or Mount=, or only with Pull=never", b.Path)
			continue
		}
		hash, err := b.Hash(a.architecture)
		if err != nil {
			return cli.UsageError("apply %s: %v", b.Path, err)
		}
		if !a.rebuild && slices.ContainsFunc(has.Images, func(i api.Image) bool {
			return i.Origin == api.ImagePushed && i.Set == set.Name && i.Build == hash && isSameImage(i.Name, b.Tag)
		}) {
			continue
		}
		tool, err := b.Builder(ctx)
		if err != nil {
			return fmt.Errorf("apply %w", err)
		}
		a.due = append(a.due, dueBuild{tool, hash})
		cluster.Outdate(b.Tag, users)
	}
	return nil
}

func isSameImage(a, b string) bool {
	x, errX := run.ParseImage(a)
	y, errY := run.ParseImage(b)
	return errX == nil && errY == nil && x == y
}

// usersOf returns the units that get a pushed image by its name.
func usersOf(tag string, files []deploy.File) map[unit.Name]bool {
	users, uses := map[unit.Name]bool{}, map[*deploy.Text]bool{}
	for _, f := range files {
		if _, known := uses[f.Text]; !known {
			loaded, err := container.Load(f.Name, f.Bytes) // an error is reported when the text is checked
			uses[f.Text] = err == nil && slices.ContainsFunc(loaded.Images, func(image string) bool { return isSameImage(image, tag) })
		}
		if uses[f.Text] {
			users[f.Name] = true
		}
	}
	return users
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
			return fmt.Errorf("apply %s: %w; no unit was changed", b.Path, err)
		}
	}
	return nil
}
