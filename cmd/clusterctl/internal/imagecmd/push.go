package imagecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/archive"
	"github.com/clusterd/clusterd/agent/image/parcel"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/imagecmd/builder"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/phrase"
)

// CopiesTimeout is the default of Push.Timeout.
const CopiesTimeout = 10 * time.Minute

// Push is how images are pushed.
type Push struct {
	*cli.Program
	Client  *api.Client
	Name    string // empty: each name that the archive has
	Set     string
	Build   string // see api.ImagePush
	Copies  int
	Keep    time.Duration
	Timeout time.Duration // for the further copies
}

func newPush(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "push {IMAGE | FILE | DIRECTORY | -}...",
		Short: "Add images to the cluster, without an image registry",
		Long: `Send an image of the local docker, podman or buildah to the cluster, or the images of an archive,
of an OCI layout, or of standard input. Only the layers that the cluster lacks are sent.

Units name the image as it is named here, and get the new one at their next apply.`,
		Example: "  clusterctl image push myapp:1\n  clusterctl image push myapp.tar --name myapp:2 --copies 3",
		Args:    cli.ArgsAtLeast(1, "an image, or an archive"),
	}
	push, flags := Push{Program: p}, cmd.Flags()
	flags.StringVar(&push.Name, "name", "", "the image's name in the cluster (default: its own)")
	flags.StringVar(&push.Set, "set", "", "let only the units of this set get it by its name (default: all units, or a deployer's set)")
	flags.IntVar(&push.Copies, "copies", api.ImageCopiesDefault, "how many machines keep it")
	flags.DurationVar(&push.Keep, "keep", api.ImageKeepDefault, "how long it stays while no unit and no kept release names it")
	flags.DurationVar(&push.Timeout, "timeout", CopiesTimeout, "how long to wait for the further copies")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		if push.Client = client; push.Name != "" && len(args) > 1 {
			return cli.UsageError("image push: --name is for one image; push the others separately")
		}
		for _, arg := range args {
			if err := push.from(cmd.Context(), arg); err != nil {
				return fmt.Errorf("image push %s: %w", arg, err)
			}
		}
		return nil
	})
	return cmd
}

// from pushes a file, or else the local image of that name.
func (p Push) from(ctx context.Context, arg string) error {
	if arg == "-" {
		return p.File(ctx, os.Stdin)
	}
	a, tool, err := openImage(ctx, arg)
	if err != nil {
		return err
	}
	if tool != "" {
		p.Note("clusterctl: note: taking %s from %s", arg, tool)
		p.Name = cmp.Or(p.Name, arg) // podman calls it localhost/NAME
	}
	return p.archive(ctx, a)
}

// openImage opens an archive, or else a tool's image: a program or its sources often have the image's name.
func openImage(ctx context.Context, arg string) (a *archive.Archive, tool string, _ error) {
	_, notName := image.ParseReference(arg)
	isPath := notName != nil || strings.Contains(arg, ".tar")
	var notArchive error
	switch in, err := os.Open(arg); {
	case err == nil:
		if a, notArchive = openArchive(ctx, in); notArchive == nil || isPath {
			return a, "", notArchive
		}
	case isPath || !errors.Is(err, fs.ErrNotExist):
		return nil, "", cli.FileError(err)
	}
	in, tool, err := builder.Save(ctx, arg)
	if err != nil {
		return nil, "", cmp.Or(notArchive, err)
	}
	a, err = openArchive(ctx, in)
	return a, tool, err
}

func openArchive(ctx context.Context, in *os.File) (*archive.Archive, error) {
	a, err := archive.OpenFile(ctx, in)
	if err != nil {
		return nil, cli.UsageError("%v", err)
	}
	return a, nil
}

// File pushes the images of an archive or a layout, and closes it.
func (p Push) File(ctx context.Context, in *os.File) error {
	a, err := openArchive(ctx, in)
	if err != nil {
		return err
	}
	return p.archive(ctx, a)
}

func (p Push) archive(ctx context.Context, a *archive.Archive) error {
	defer a.Close()
	architecture, err := Architecture(ctx, p.Client)
	if err != nil {
		return err
	}
	all, err := a.Export(image.Platform{OS: "linux", Architecture: architecture})
	if errors.Is(err, image.ErrPlatform) { // its advice is for nsrun, which has that flag
		return cli.UsageError("%s; build it for linux/%s, which most machines have", strings.TrimSuffix(err.Error(), ": choose with --platform"), architecture)
	} else if err != nil {
		return cli.UsageError("%v", err)
	}
	for i, e := range all {
		if p.Name != "" {
			ref, err := image.ParseReference(p.Name)
			if all[i].Names = []image.Reference{ref}; err != nil || len(all) > 1 {
				return cli.UsageError("--name: %v", cmp.Or(err, fmt.Errorf("it has %d images; push them under their own names", len(all))))
			}
		} else if len(e.Names) == 0 {
			return cli.UsageError("its image %s has no name; add --name NAME:TAG", e.Description.Digest.Short())
		} else {
			all[i].Names = withShortNames(e.Names)
		}
	}
	for _, e := range all {
		for _, name := range e.Names {
			if err := p.send(ctx, e, name, cmp.Or(e.Platform.Architecture, architecture)); err != nil {
				return err
			}
		}
	}
	return nil
}

// Architecture returns the processors that most machines have.
func Architecture(ctx context.Context, client *api.Client) (string, error) {
	list, err := api.ImagesCall.Do(ctx, client, api.None{})
	return cmp.Or(list.Architecture, image.Here().Architecture), err
}

func (p Push) send(ctx context.Context, e archive.Exported, name image.Reference, architecture string) error {
	request := api.ImagePush{Name: name.Familiar(), Set: p.Set, Digest: e.Description.Digest.String(), Architecture: architecture, Copies: p.Copies, Keep: p.Keep, Build: p.Build,
		Layers: output.Map(e.Layers, func(l parcel.Layer) string { return l.DiffID.String() })}
	plan, err := api.PlanImagePushCall.Do(ctx, p.Client, request)
	if err != nil {
		return err
	}
	var layers []parcel.Layer
	for i, l := range e.Layers {
		if slices.Contains(plan.Lacks, request.Layers[i]) && !slices.Contains(request.Layers[:i], request.Layers[i]) {
			layers = append(layers, l)
		}
	}
	request.Machine, request.Layers = plan.Machine, nil
	from, to := io.Pipe()
	sent, written := &counter{Writer: to}, make(chan struct{})
	go func() {
		defer close(written)
		to.CloseWithError(parcel.Write(sent, e.Description, layers))
	}()
	err = api.SendArchive(ctx, p.Client, api.PushImageCall, request, from)
	from.Close()
	if <-written; err != nil {
		return err
	}
	fmt.Fprintf(p.Stdout, "Image %s pushed as %.19s: %d of %d layers sent, %s\n", request.Name, request.Digest, len(layers), len(e.Layers), phrase.Size(sent.bytes))
	if plan.Copies < p.Copies {
		p.Note("clusterctl: note: only %d of %d copies can be kept, for lack of machines", plan.Copies, p.Copies)
	}
	return await(ctx, p.Program, p.Client, api.Image{Name: request.Name, Set: plan.Set, Digest: request.Digest, Origin: api.ImagePushed}, plan.Copies, p.Timeout)
}

type counter struct {
	io.Writer
	bytes uint64
}

func (c *counter) Write(p []byte) (int, error) {
	n, err := c.Writer.Write(p)
	c.bytes += uint64(n)
	return n, err
}

// withShortNames adds myapp:1 to localhost/myapp:1. podman and buildah know an image by both, and
// write only the latter into an archive.
func withShortNames(names []image.Reference) []image.Reference {
	for _, name := range names {
		text, local := strings.CutPrefix(name.String(), "localhost/")
		if short, err := image.ParseReference(text); local && err == nil && !slices.Contains(names, short) {
			names = append(names, short)
		}
	}
	return names
}
