package provision

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// placedSeed is a seed whose volume the cluster lacks.
type placedSeed struct {
	compose.Seed
	content
	machine  registry.MachineID
	hostname string
}

func (s placedSeed) origin() string {
	if s.files == 0 {
		return "empty, with the owner and mode of " + s.Shown
	}
	return fmt.Sprintf("filled once from %s: %s, %s", s.Shown, output.Plural(s.files, "file", "files"), phrase.Size(s.bytes))
}

func seedError(s compose.Seed, err error) error {
	return fmt.Errorf("fill the volume %s from %s: %w", s.Volume, s.Shown, err)
}

// AddSeeds adds the seeds whose volumes the cluster doesn't know, each for the machine that its
// units would have after the steps.
func (p *Plan) AddSeeds(ctx context.Context, seeds []compose.Seed, steps deploy.Plan, cluster deploy.Cluster) error {
	due, err := p.dueSeeds(ctx, seeds)
	if err != nil || len(due) == 0 {
		return err
	}
	// Without a machine, the response to an admin is that the volume is not found.
	_, err = api.PlanVolumeImportCall.At(due[0].Volume).Do(ctx, p.client, api.VolumeImport{})
	if api.ExitCode(err) == api.ExitRefused {
		for _, s := range due {
			if err := p.leaveOut(s, api.Refused("that needs the role admin; have an admin apply the application once, or empty the directory")); err != nil {
				return err
			}
		}
		return nil
	}
	return p.place(ctx, due, steps, cluster)
}

// leaveOut goes on without a seed that can't be imported, unless it has content.
func (p *Plan) leaveOut(s placedSeed, why error) error {
	if s.files > 0 {
		return seedError(s.Seed, why)
	}
	cause, _, _ := strings.Cut(why.Error(), ";")
	p.Notes = append(p.Notes, fmt.Sprintf("the volume %s does not get the owner and mode of %s: %s", s.Volume, s.Shown, cause))
	return nil
}

// dueSeeds returns the seeds of unknown volumes, after a check that all their files can be read.
func (p *Plan) dueSeeds(ctx context.Context, seeds []compose.Seed) (due []placedSeed, err error) {
	if len(seeds) == 0 {
		return nil, nil
	}
	known, err := p.knownVolumes(ctx)
	if err != nil {
		return nil, err
	}
	for _, s := range seeds {
		if _, err := os.Lstat(s.Dir); known[s.Volume] || errors.Is(err, fs.ErrNotExist) && s.Only == "" {
			continue
		}
		c, err := surveySeed(ctx, s)
		if errors.Is(err, fs.ErrPermission) {
			err = fmt.Errorf("%w; run the command as a user who can read all of it", err)
		}
		if err != nil {
			return nil, seedError(s, err)
		}
		if len(c.sockets) > 0 {
			p.Notes = append(p.Notes, fmt.Sprintf("the volume %s does not get the sockets in %s: %s", s.Volume, s.Shown, phrase.SomeOf(c.sockets)))
		}
		due, known[s.Volume] = append(due, placedSeed{Seed: s, content: c}), true
	}
	return due, nil
}

// knownVolumes includes those that units have lost: old files in their place would hide the loss.
func (p *Plan) knownVolumes(ctx context.Context) (map[string]bool, error) {
	list, err := p.client.Volumes(ctx)
	if err == nil && list.Stale > 0 {
		err = api.NoAnswer("the list is not current, because the cluster has no quorum; try again later")
	}
	if err != nil {
		return nil, fmt.Errorf("list the volumes: %w", err)
	}
	problems, err := p.client.DataProblems(ctx, "")
	if err != nil {
		return nil, fmt.Errorf("list the lost volumes: %w", err)
	}
	known := map[string]bool{}
	for _, v := range list.Volumes {
		name, _ := v.PartialOf()
		known[name] = true
	}
	for _, problem := range problems.Problems {
		known[problem.Volume] = true
	}
	return known, nil
}

// fill imports a seed. The machine creates the volume in one step, once it has the whole archive,
// and refuses that if the volume has content by then.
func (p *Plan) fill(ctx context.Context, s placedSeed, w io.Writer) error {
	// A release claims only volumes that don't exist yet, and the application's deployers can use no others.
	if _, err := rpc.Do(ctx, p.client, appcalls.AddGrantCall,
		appcalls.Grant{Set: p.set, GrantItems: appcalls.GrantItems{Volumes: []string{s.Volume}}}); err != nil {
		return err
	}
	archive, to := io.Pipe()
	packed := make(chan struct{})
	go func() {
		defer close(packed)
		to.CloseWithError(packSeed(ctx, s.Seed, to))
	}()
	// A disk without attributes must not fail the import: apply has no --drop-attributes.
	request := api.VolumeImport{Machine: string(s.machine), DropAttributes: true}
	err := api.SendArchive(ctx, p.client, api.ImportVolumeCall.At(s.Volume), request, archive)
	archive.Close()
	<-packed
	if err == nil {
		fmt.Fprintf(w, "Volume %s created on %s, from %s\n", s.Volume, s.hostname, s.Shown)
		return nil
	}
	// The machine's own advice, to replace the content, would be wrong here.
	if known, _ := p.knownVolumes(ctx); known[s.Volume] { // without a response, the first error stands
		return api.Conflict("the volume has been created meanwhile, and stays as it is; run the command again")
	}
	return err
}
