package program

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/imagepush"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

const (
	// keepUnused is how long the cluster keeps a program that no version of a unit has.
	keepUnused = time.Hour
	// copiesTimeout is how long a command waits for the further copies of all its programs.
	copiesTimeout = 30 * time.Second
)

// Upload is the programs of one command that the cluster lacks. The zero Upload does nothing.
type Upload struct {
	push imagepush.Push
	due  []*Program
	sent []api.Image // in the order of due
}

// Plan finds the programs to upload, and refuses one that no machine could run. It changes nothing, and
// asks the cluster only if there are programs. For a dry run, it names them, and the result sends nothing.
func Plan(ctx context.Context, p *cli.Program, client *api.Client, programs []*Program, dry bool) (Upload, error) {
	u := Upload{push: imagepush.Push{Program: p, Client: client, Copies: api.ImageCopiesDefault, Keep: keepUnused}}
	if len(programs) == 0 {
		return u, nil
	}
	has, err := api.ImagesCall.Do(ctx, client, api.None{})
	if err != nil {
		return u, err
	}
	if err := CheckPrivate(programs, has.Images); err != nil {
		return u, err
	}
	for _, program := range programs {
		isDue := slices.ContainsFunc(u.due, func(other *Program) bool { return other.Image == program.Image })
		if isDue || slices.ContainsFunc(has.Images, program.isKeptAs) {
			continue
		}
		_, err := api.PlanImagePushCall.Do(ctx, client, api.ImagePush{
			Name: program.name().String(), Digest: program.digest(), Architecture: program.architecture(), Copies: 1,
		})
		if err != nil && api.ExitCode(err) != api.ExitRefused { // a viewer may ask for a dry run
			return u, fmt.Errorf("./%s: %w", program.Path, err)
		}
		u.due = append(u.due, program)
	}
	if dry {
		u.noteDue()
		u.due = nil
	}
	return u, nil
}

// isKeptAs says whether an image is the program, and can be relied on. One that no unit has may expire
// before the change arrives; pushing it again renews it, and sends no layer.
func (p *Program) isKeptAs(i api.Image) bool {
	isSame := i.Name == p.name().Familiar() && i.Digest == p.digest()
	keeps := func(m api.ImagePlace) bool { return m.Keeps && m.Has && m.Problem == "" } // others may have pruned it
	return isSame && i.Expires.IsZero() && slices.ContainsFunc(i.Machines, keeps)
}

func (p *Program) digest() string { return "sha256:" + p.ID() }

// name has a tag from the digest, so that no program replaces another of the same file name.
func (p *Program) name() image.Reference {
	repository, _, _ := strings.Cut(strings.TrimPrefix(p.Image, bundle.ProgramRegistry+"/"), "@")
	return image.Reference{Registry: bundle.ProgramRegistry, Repository: repository, Tag: p.ID()[:12]}
}

// architecture is that of the machines that keep the program; empty: any.
func (p *Program) architecture() string {
	if p.Arch == bundle.AnyArch {
		return ""
	}
	return p.Arch
}

func (u *Upload) noteDue() {
	for _, p := range u.due {
		u.push.Note("clusterctl: note: ./%s would be uploaded (%s)", p.Path, phrase.Size(uint64(p.layer.bytes)))
	}
}

// Send uploads the programs. One machine then has each, and the cluster makes the further copies.
func (u *Upload) Send(ctx context.Context) error {
	for _, p := range u.due {
		pushed, err := u.push.Transfer(ctx, p.exported(), p.name(), p.architecture(), "./"+p.Path)
		if err != nil {
			return fmt.Errorf("upload ./%s: %w; no unit was changed", p.Path, err)
		}
		if pushed.Layers > 0 {
			fmt.Fprintf(u.push.Stdout, "Program ./%s uploaded: %s sent\n", p.Path, phrase.Size(pushed.Bytes))
		}
		u.sent = append(u.sent, pushed.Image)
	}
	return nil
}

// AwaitCopies warns of each uploaded program that still lacks its further copies after some time. These
// are made while the units change, so it is called last.
func (u *Upload) AwaitCopies(ctx context.Context) {
	end := time.Now().Add(copiesTimeout)
	for i, sent := range u.sent {
		left := max(0, time.Until(end).Round(time.Second))
		_, err := imagepush.AwaitImageHosts(ctx, u.push.Program, u.push.Client, sent, left)
		if err != nil && ctx.Err() == nil {
			u.push.Warn(fmt.Sprintf("./%s may not survive the loss of a machine yet: %v", u.due[i].Path, err))
		}
	}
}
