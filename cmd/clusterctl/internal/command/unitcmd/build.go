package unitcmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/builder"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/imagepush"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/imagetags"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/precheck"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// copiesTimeout is how long a deployment waits for the further copies of all its images.
const copiesTimeout = 30 * time.Second

// building is the part of an apply that builds the images of .build files.
type building struct {
	rebuild bool
	setName string
	due     []dueBuild
	pushed  []api.Image // whose further copies were not yet waited for
}

// dueBuild is a build whose result the cluster lacks.
type dueBuild struct {
	builder.Builder
	architecture string
	hash         string
	tags         []*imagetags.Tag // the names by which units use its image
}

// planBuilds finds the builds that are due, and notes in cluster which units will lack their images.
func (a *application) planBuilds(ctx context.Context, builds []*builder.Build, set deploy.Set, cluster deploy.Cluster) (err error) {
	if len(builds) == 0 {
		return nil
	}
	if a.setName = set.Name; set.Name == "" || len(set.Files) == 0 {
		return cli.UsageError("apply %s: its image is built for the units of an application; apply a directory that has it and these units", builds[0].Path)
	}
	has, err := api.ImagesCall.Do(ctx, a.client, api.None{})
	var usual string
	if err == nil {
		usual, err = imagepush.Architecture(ctx, a.client)
	}
	if err != nil {
		return fmt.Errorf("apply %s: %w", builds[0].Path, err)
	}
	tags, hashes := imagetags.Of(set.Files), map[string]string{}
	for _, b := range builds {
		users := map[unit.Name]bool{}
		made := slices.DeleteFunc(slices.Clone(tags), func(t *imagetags.Tag) bool { return !b.Makes(t.Name) })
		for _, t := range made {
			maps.Copy(users, t.Users)
		}
		if len(users) == 0 {
			a.p.Note("clusterctl: note: %s is not built: no unit has its image in Image= or Mount=, or only with Pull=never", b.Path)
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
		if !a.rebuild && slices.ContainsFunc(has.Images, func(i api.Image) bool {
			isResult := i.Origin == api.ImagePushed && i.Set == set.Name && i.Build == hash
			return isResult && b.Makes(i.Name) && i.Reachable() > 0
		}) {
			continue
		}
		cluster.Outdate(b.Tag, users)
		if i := slices.IndexFunc(a.due, func(d dueBuild) bool { return d.architecture == architecture && d.Recipe() == b.Recipe() }); i >= 0 {
			a.due[i].Aliases = append(a.due[i].Aliases, b.Tag)
			a.due[i].tags = append(a.due[i].tags, made...)
			continue
		}
		tool, err := b.Builder(ctx)
		if err != nil {
			return fmt.Errorf("build %w", err)
		}
		a.due = append(a.due, dueBuild{tool, architecture, hash, made})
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
			first, chosen = f.Name, needs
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

// Build builds images of a set's units, even if their files are unchanged, and pushes them. It changes no unit.
func Build(ctx context.Context, p *cli.Program, client *api.Client, set deploy.Set, builds []*builder.Build) error {
	a := application{p: p, client: client, building: building{rebuild: true}}
	if err := a.planBuilds(ctx, builds, set, deploy.Cluster{}); err != nil {
		return err
	}
	if err := a.build(ctx); err != nil {
		return err
	}
	for _, image := range a.pushed {
		if err := imagepush.AwaitCopies(ctx, p, client, image, imagepush.CopiesTimeout); err != nil {
			return fmt.Errorf("build %s: %w", image.Name, err)
		}
	}
	return nil
}

// build builds and pushes the images that are due. The cluster makes their further copies meanwhile.
func (a *application) build(ctx context.Context) error {
	for _, b := range a.due {
		var pushed []api.Image
		archive, err := a.runBuilder(ctx, b)
		if err == nil {
			pushed, err = imagepush.Push{Program: a.p, Client: a.client, Name: b.Tag, Aliases: b.Aliases, Set: a.setName, Build: b.hash, Architecture: b.architecture,
				Copies: api.ImageCopiesDefault, Keep: api.ImageKeepDefault, Timeout: imagepush.CopiesTimeout}.File(ctx, archive)
		}
		if err != nil {
			return fmt.Errorf("build %s: %w; no unit was changed", b.Path, err)
		}
		a.pushed = append(a.pushed, pushed...)
		for _, t := range b.tags {
			t.Digest = pushed[0].Digest // one image, under each of its names
		}
	}
	return nil
}

// runBuilder passes the builder's output on. On a terminal, and with --quiet, it does so only after a failure.
func (a *application) runBuilder(ctx context.Context, b dueBuild) (*os.File, error) {
	live := a.p.Live()
	if !live.Terminal() && !a.p.Quiet {
		return b.Run(ctx, b.architecture, b.hash, a.p.Stderr)
	}
	var log builder.Log
	hide := live.Follow(b.Tag, log.Progress)
	archive, err := b.Run(ctx, b.architecture, b.hash, &log)
	hide()
	if err != nil && ctx.Err() == nil {
		fmt.Fprint(a.p.Stderr, log.String())
		return nil, err
	}
	for _, line := range log.Warnings() {
		a.p.Note("%s: %s", b.Tag, line)
	}
	return archive, err
}

// sendWhileCopying sends the plan while the new images get their further copies. If the only copy is lost
// meanwhile, the release is rolled back. A migration can't be, so the copies come before it.
func (a *application) sendWhileCopying(ctx context.Context, wait *await.Flags) error {
	if len(a.pushed) == 0 {
		return a.send(ctx, wait)
	}
	timeout := min(copiesTimeout, cmp.Or(wait.Timeout, copiesTimeout))
	if _, migrates := precheck.Migration(a.plan); migrates {
		a.awaitCopies(ctx, timeout)
	}
	if err := a.send(ctx, wait); err != nil {
		if cli.ExitCode(err) == api.ExitTimeout { // the release goes on
			a.awaitCopies(ctx, 0)
		}
		return err
	}
	a.awaitCopies(ctx, timeout)
	return ctx.Err()
}

// awaitCopies warns of each pushed image that still lacks copies after some time.
func (a *application) awaitCopies(ctx context.Context, timeout time.Duration) {
	end := time.Now().Add(timeout)
	for _, image := range a.pushed {
		err := imagepush.AwaitCopies(ctx, a.p, a.client, image, max(0, time.Until(end).Round(time.Second)))
		if err != nil && ctx.Err() == nil { // also with --quiet
			fmt.Fprintf(a.p.Stderr, "clusterctl: warning: image %s may not survive the loss of a machine yet: %v\n", image.Name, err)
		}
	}
	a.pushed = nil
}
