package imagepush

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
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/archive"
	"github.com/clusterd/clusterd/agent/image/parcel"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/builder"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// CopiesTimeout is the default of Push.Timeout.
const CopiesTimeout = 10 * time.Minute

// Push is how images are pushed.
type Push struct {
	*cli.Program
	Client  *api.Client
	Name    string   // empty: each name that the archive has
	Aliases []string // further names, beside Name
	Set     string
	Build   string // see api.ImagePush
	Copies  int
	Keep    time.Duration
	Timeout time.Duration // for machines to report their replicas

	Architecture string // required, unless it is that of most machines, which is only preferred; empty: that one
}

// From pushes a file, or else the local image of that name.
func (p Push) From(ctx context.Context, arg string) ([]api.Image, error) {
	if arg == "-" {
		return p.File(ctx, os.Stdin)
	}
	a, tool, err := openImage(ctx, arg)
	if err != nil {
		return nil, err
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

// File pushes the images of an archive or a layout, and closes it. One machine then has each; see [AwaitCopies].
func (p Push) File(ctx context.Context, in *os.File) (pushed []api.Image, _ error) {
	a, err := openArchive(ctx, in)
	if err != nil {
		return nil, err
	}
	return p.archive(ctx, a)
}

func (p Push) archive(ctx context.Context, a *archive.Archive) (pushed []api.Image, _ error) {
	defer a.Close()
	architecture, err := Architecture(ctx, p.Client)
	if err != nil {
		return nil, err
	}
	why, isDemanded := "most machines have", p.Architecture != "" && p.Architecture != architecture
	if isDemanded {
		architecture, why = p.Architecture, "its units need"
	}
	all, err := a.Export(image.Platform{OS: "linux", Architecture: architecture})
	if errors.Is(err, image.ErrPlatform) { // its advice is for nsrun, which has that flag
		return nil, cli.UsageError("%s; build it for linux/%s, which %s", strings.TrimSuffix(err.Error(), ": choose with --platform"), architecture, why)
	} else if err != nil {
		return nil, cli.UsageError("%v", err)
	}
	for i, e := range all {
		if has := cmp.Or(e.Platform.Architecture, architecture); isDemanded && has != architecture {
			return nil, cli.UsageError("the image is for %s, but its units need %s; use a builder and a base image for that architecture", has, architecture)
		}
		if p.Name != "" {
			if all[i].Names, err = p.names(); err != nil || len(all) > 1 {
				return nil, cli.UsageError("--name: %v", cmp.Or(err, fmt.Errorf("it has %d images; push them under their own names", len(all))))
			}
		} else if len(e.Names) == 0 {
			return nil, cli.UsageError("its image %s has no name; add --name NAME:TAG", e.Description.Digest.Short())
		} else {
			all[i].Names = withShortNames(e.Names)
		}
	}
	for _, e := range all {
		for _, name := range e.Names {
			sent, err := p.send(ctx, e, name, cmp.Or(e.Platform.Architecture, architecture))
			if err != nil {
				return nil, err
			}
			pushed = append(pushed, sent)
		}
	}
	for _, first := range pushed { // the cluster knows of no copy until the receiver reports its own
		first.Copies = 1
		if _, err := AwaitImageHosts(ctx, p.Program, p.Client, first, p.Timeout); err != nil {
			return nil, err
		}
	}
	return pushed, nil
}

func (p Push) names() (refs []image.Reference, _ error) {
	for _, name := range append([]string{p.Name}, p.Aliases...) {
		ref, err := image.ParseReference(name)
		if err != nil {
			return nil, err
		}
		refs = append(refs, ref)
	}
	return refs, nil
}

// Architecture returns the processors that most machines have.
func Architecture(ctx context.Context, client *api.Client) (string, error) {
	list, err := api.ImagesCall.Do(ctx, client, api.None{})
	return cmp.Or(list.Architecture, image.Here().Architecture), err
}

func (p Push) send(ctx context.Context, e archive.Exported, name image.Reference, architecture string) (api.Image, error) {
	t, err := p.Transfer(ctx, e, name, architecture, name.Familiar())
	if err != nil {
		return api.Image{}, err
	}
	Report(p.Program, "push", t.Image, nil)
	fmt.Fprintf(p.Stdout, "Image %s pushed as %.19s: %d of %d layers sent, %s\n",
		t.Image.Name, t.Image.Digest, t.Layers, len(e.Layers), phrase.Size(t.Bytes))
	if t.Image.Copies < p.Copies {
		p.Note("clusterctl: note: only %d of %d copies can be kept, for lack of machines", t.Image.Copies, p.Copies)
	}
	return t.Image, nil
}

// Transferred is an image that one machine has, and what was sent for that.
type Transferred struct {
	Image  api.Image
	Layers int
	Bytes  uint64
}

// Transfer sends the layers of an image that the cluster lacks. It shows only its progress, under label.
func (p Push) Transfer(
	ctx context.Context, e archive.Exported, name image.Reference, architecture, label string,
) (Transferred, error) {
	request := api.ImagePush{Name: name.Familiar(), Set: p.Set, Digest: e.Description.Digest.String(), Architecture: architecture, Copies: p.Copies, Keep: p.Keep, Build: p.Build,
		Layers: output.Map(e.Layers, func(l parcel.Layer) string { return l.DiffID.String() })}
	plan, err := api.PlanImagePushCall.Do(ctx, p.Client, request)
	if err != nil {
		return Transferred{}, err
	}
	var layers []parcel.Layer
	for i, l := range e.Layers {
		if slices.Contains(plan.Lacks, request.Layers[i]) && !slices.Contains(request.Layers[:i], request.Layers[i]) {
			layers = append(layers, l)
		}
	}
	request.Machine, request.Layers = plan.Machine, nil
	hide := p.showUpload(label, layers)
	from, to := io.Pipe()
	sent, written := counter{to, new(atomic.Uint64)}, make(chan struct{})
	go func() {
		defer close(written)
		to.CloseWithError(parcel.Write(sent, e.Description, layers))
	}()
	err = api.SendArchive(ctx, p.Client, api.PushImageCall, request, from)
	from.Close()
	hide()
	if <-written; err != nil {
		return Transferred{}, err
	}
	pushed := api.Image{
		Name: request.Name, Set: plan.Set, Digest: request.Digest, Origin: api.ImagePushed, Copies: plan.Copies,
	}
	return Transferred{pushed, len(layers), sent.bytes.Load()}, nil
}

// showUpload makes layers count their bytes, and shows the sum until stop is called.
func (p Push) showUpload(name string, layers []parcel.Layer) (stop func()) {
	var read atomic.Uint64
	var total uint64
	for i, l := range layers {
		total += uint64(l.Bytes)
		layers[i].Copy = func(w io.Writer) error { return l.Copy(counter{w, &read}) }
	}
	return p.Live().Follow(name, func() string {
		if done := read.Load(); done < total {
			return fmt.Sprintf("pushing %s %s/%s", output.Bar(float64(done), float64(total)), phrase.Size(done), phrase.Size(total))
		}
		return "a machine is storing it"
	})
}

type counter struct {
	io.Writer
	bytes *atomic.Uint64
}

func (c counter) Write(p []byte) (int, error) {
	n, err := c.Writer.Write(p)
	c.bytes.Add(uint64(n))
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
