package pull

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// NewAsker returns a function that tells which image a unit with AutoUpdate= can have
// now: the one at its registry, which `nsrun pull` asks with the unit's own logins and
// proxy, or the one among this machine's images.
func NewAsker(nsrun string) calls.ImageAsker {
	own := os.Environ()
	return func(ctx context.Context, u unit.Name, src []byte) (found api.ImageAnswer, err error) {
		f, err := unit.Parse(string(u), src)
		if err != nil {
			return found, err
		}
		up, _ := container.UpdateOf(u, f)
		if up.Policy == "local" {
			return localImage(ctx, nsrun, up)
		}
		loaded, err := container.Load(u, src)
		if err != nil {
			return found, err
		}
		o := pullRequest{ref: up.Image, env: pullEnvironment(own, environment(u, loaded.File))}
		if err := runPull(ctx, nsrun, o, func(line string) { found.Digest = line }, "--dry-run"); err != nil {
			return found, err
		}
		if _, err := image.ParseDigest(found.Digest); err != nil {
			return found, fmt.Errorf("ask for %s: nsrun pull --dry-run says %q, not a digest; is nsrun as new as clusterd?", up.Image, found.Digest)
		}
		return found, nil
	}
}

// localImage finds what an image's name stands for on this machine. Versions don't record an
// image that no registry has: the container tells which it runs.
func localImage(ctx context.Context, nsrun string, up container.Update) (found api.ImageAnswer, err error) {
	if found.Digest = digest(up.Image); found.Digest != "" {
		return found, nil
	}
	store, err := image.Open(image.Dir)
	if err != nil {
		return found, err
	}
	img, err := store.Resolve(up.Image)
	if err != nil {
		return found, err
	}
	said, err := exec.CommandContext(ctx, nsrun, "inspect", "--type=container", "--format={{.Image}}", up.Container).Output()
	if err != nil {
		return found, fmt.Errorf("ask container %s for its image: %w", up.Container, err)
	}
	return api.ImageAnswer{Digest: string(img.Digest), Built: true, Runs: strings.TrimSpace(string(said))}, nil
}
