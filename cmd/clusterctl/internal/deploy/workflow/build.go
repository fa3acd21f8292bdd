package workflow

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/builder"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/imagepush"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/imagetags"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// copiesTimeout is how long a deployment waits for the further replicas of all its images.
const copiesTimeout = 30 * time.Second

// imageBuilds builds the images of .build files, pushes them, and waits for their replicas.
type imageBuilds struct {
	p       *cli.Program
	client  *api.Client
	rebuild bool // also if the cluster has an image from the same files

	setName string
	due     []dueBuild
	pushed  []api.Image // whose further replicas were not yet waited for
}

// dueBuild is a build whose result the cluster lacks.
type dueBuild struct {
	builder.Builder
	architecture string
	hash         string
	tags         []*imagetags.Tag // the names by which units use its image
}

// plan finds the builds that are due, and notes in cluster which units will lack their images.
func (ib *imageBuilds) plan(
	ctx context.Context, builds []*builder.Build, set deploy.Set, cluster deploy.Cluster,
) (err error) {
	if len(builds) == 0 {
		return nil
	}
	ib.setName = set.Name
	if set.Name == "" || len(set.Files) == 0 {
		return cli.UsageError("apply %s: its image is built for the units of an application; apply a directory that has it and these units", builds[0].Path)
	}
	has, err := api.ImagesCall.Do(ctx, ib.client, api.None{})
	var usual string
	if err == nil {
		usual, err = imagepush.Architecture(ctx, ib.client)
	}
	if err != nil {
		return fmt.Errorf("apply %s: %w", builds[0].Path, err)
	}
	tags := imagetags.Of(set.Files)
	hashes := map[string]string{}
	for _, b := range builds {
		users := map[unit.Name]bool{}
		made := slices.DeleteFunc(slices.Clone(tags), func(t *imagetags.Tag) bool { return !b.Makes(t.Name) })
		for _, t := range made {
			maps.Copy(users, t.Users)
		}
		if len(users) == 0 {
			ib.p.Note("clusterctl: note: %s is not built: no unit has its image in Image= or Mount=, or only with Pull=never", b.Path)
			continue
		}
		architecture, err := architectureOf(set.Files, users, usual)
		if err != nil {
			return cli.UsageError("apply %s: %v", b.Path, err)
		}
		recipe := architecture + " " + b.Recipe()
		hash, known := hashes[recipe]
		if !known {
			if hash, err = b.Hash(architecture); err != nil {
				return cli.UsageError("apply %s: %v", b.Path, err)
			}
			hashes[recipe] = hash
		}
		if !ib.rebuild && slices.ContainsFunc(has.Images, func(i api.Image) bool {
			isResult := i.Origin == api.ImagePushed && i.Set == set.Name && i.Build == hash
			return isResult && b.Makes(i.Name) && i.Reachable() > 0
		}) {
			continue
		}
		cluster.Outdate(b.Tag, users)
		isSame := func(d dueBuild) bool { return d.architecture == architecture && d.Recipe() == b.Recipe() }
		if i := slices.IndexFunc(ib.due, isSame); i >= 0 {
			ib.due[i].Aliases = append(ib.due[i].Aliases, b.Tag)
			ib.due[i].tags = append(ib.due[i].tags, made...)
			continue
		}
		tool, err := b.Builder(ctx)
		if err != nil {
			return fmt.Errorf("build %w", err)
		}
		ib.due = append(ib.due, dueBuild{tool, architecture, hash, made})
	}
	return nil
}

// architectureOf returns the architecture that an image's users need. usual is that of most machines.
func architectureOf(files []deploy.File, users map[unit.Name]bool, usual string) (string, error) {
	var first unit.Name
	chosen := usual
	for _, f := range files {
		if !users[f.Name] {
			continue
		}
		switch needs, err := neededArchitecture(f, usual); {
		case err != nil:
			return "", err
		case first == "":
			first = f.Name
			chosen = needs
		case needs != chosen:
			return "", fmt.Errorf("its image has one architecture, but would need %s for %s, and %s for %s; "+
				"give them the same platform or MachineMetadata=arch=, or build an image for each", chosen, first, needs, f.Name)
		}
	}
	return chosen, nil
}

// neededArchitecture returns usual, unless a unit's MachineMetadata= names only others, as compose's platform may.
func neededArchitecture(f deploy.File, usual string) (string, error) {
	options, _ := f.Runs().Options(f.Name) // an error is reported when the text is checked
	var unmet []unit.Requirement
	for _, r := range options.Requirements {
		if r.Key == registry.FactArch && !r.Matches(map[string]string{registry.FactArch: usual}) {
			unmet = append(unmet, r)
		}
	}
	if len(unmet) == 0 {
		return usual, nil
	}
	if at := slices.IndexFunc(unmet, func(r unit.Requirement) bool { return r.Op == unit.In }); at >= 0 {
		return unmet[at].Values[0], nil
	}
	return "", fmt.Errorf("its image would be built for %s, but %s has %s; name the architecture in platform or MachineMetadata=arch=", usual, f.Name, unmet[0])
}

// Build builds images of an application's units, even if their files are unchanged, and pushes them. It
// changes no unit.
func Build(ctx context.Context, p *cli.Program, client *api.Client, set deploy.Set, builds []*builder.Build) error {
	ib := imageBuilds{p: p, client: client, rebuild: true}
	if err := ib.plan(ctx, builds, set, deploy.Cluster{}); err != nil {
		return err
	}
	if err := ib.run(ctx); err != nil {
		return err
	}
	for _, image := range ib.pushed {
		if err := imagepush.AwaitCopies(ctx, p, client, image, imagepush.CopiesTimeout); err != nil {
			return fmt.Errorf("build %s: %w", image.Name, err)
		}
	}
	return nil
}

// run builds and pushes the images that are due. The cluster makes their further replicas meanwhile.
func (ib *imageBuilds) run(ctx context.Context) error {
	for _, b := range ib.due {
		var pushed []api.Image
		archive, err := ib.runBuilder(ctx, b)
		if err == nil {
			push := imagepush.Push{
				Program:      ib.p,
				Client:       ib.client,
				Name:         b.Tag,
				Aliases:      b.Aliases,
				Set:          ib.setName,
				Build:        b.hash,
				Architecture: b.architecture,
				Copies:       api.ImageCopiesDefault,
				Keep:         api.ImageKeepDefault,
				Timeout:      imagepush.CopiesTimeout,
			}
			pushed, err = push.File(ctx, archive)
		}
		if err != nil {
			return fmt.Errorf("build %s: %w; no unit was changed", b.Path, err)
		}
		ib.pushed = append(ib.pushed, pushed...)
		for _, t := range b.tags {
			t.Digest = pushed[0].Digest // one image, under each of its names
		}
	}
	return nil
}

// runBuilder passes the builder's output on. On a terminal, and with --quiet, it does so only after a failure.
func (ib *imageBuilds) runBuilder(ctx context.Context, b dueBuild) (*os.File, error) {
	live := ib.p.Live()
	if !live.Terminal() && !ib.p.Quiet {
		return b.Run(ctx, b.architecture, b.hash, ib.p.Stderr)
	}
	var log builder.Log
	hide := live.Follow(b.Tag, log.Progress)
	archive, err := b.Run(ctx, b.architecture, b.hash, &log)
	hide()
	if err != nil && ctx.Err() == nil {
		fmt.Fprint(ib.p.Stderr, log.String())
		return nil, err
	}
	for _, line := range log.Warnings() {
		ib.p.Note("%s: %s", b.Tag, line)
	}
	return archive, err
}

// awaitCopies warns of each pushed image that still lacks replicas after some time.
func (ib *imageBuilds) awaitCopies(ctx context.Context, timeout time.Duration) {
	end := time.Now().Add(timeout)
	for _, image := range ib.pushed {
		err := imagepush.AwaitCopies(ctx, ib.p, ib.client, image, max(0, time.Until(end).Round(time.Second)))
		if err != nil && ctx.Err() == nil { // also with --quiet
			fmt.Fprintf(ib.p.Stderr, "clusterctl: warning: image %s may not survive the loss of a machine yet: %v\n", image.Name, err)
		}
	}
	ib.pushed = nil
}
