package imagepush

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// AwaitCopies waits until wanted.Copies machines keep an image, and names them.
func AwaitCopies(ctx context.Context, p *cli.Program, client *api.Client, wanted api.Image, timeout time.Duration) error {
	imageHosts, err := AwaitImageHosts(ctx, p, client, wanted, timeout)
	if err == nil {
		Report(p, "keep", wanted, imageHosts)
		fmt.Fprintf(p.Stdout, "Image %s is kept on %s\n", wanted.Name, output.Few(imageHosts))
	}
	return err
}

// AwaitImageHosts returns once wanted.Copies machines keep an image, or too many have failed for that.
func AwaitImageHosts(
	ctx context.Context, p *cli.Program, client *api.Client, wanted api.Image, timeout time.Duration,
) ([]string, error) {
	began, live, noticed := time.Now(), p.Live(), ""
	defer live.Clear()
	for pause := 50 * time.Millisecond; ; pause = min(pause*5/4, 2*time.Second) {
		list, err := api.ImagesCall.Do(ctx, client, api.None{})
		if err != nil {
			return nil, err
		}
		at := slices.IndexFunc(list.Images, func(i api.Image) bool {
			isSameName := i.Name == wanted.Name && i.Set == wanted.Set && i.Origin == wanted.Origin
			return isSameName && (wanted.Digest == "" || i.Digest == wanted.Digest)
		})
		if at < 0 {
			return nil, cli.Failure(api.ExitFailed, "it was removed or replaced meanwhile; see clusterctl image list")
		}
		have, failed, busy := imageHostsOf(list.Images[at])
		state := fmt.Sprintf("%d of %d machines have it", len(have), wanted.Copies)
		mayGetOthers := wanted.Origin != api.ImageAhead && pause <= time.Second // the leader may choose another image host
		switch elapsed := time.Since(began); {
		case len(have) >= wanted.Copies:
			return have, nil
		case len(failed) > 0 && busy == 0 && !mayGetOthers:
			return nil, cli.Failure(api.ExitFailed, "%s, and the others keep trying: %s", state, strings.Join(failed[:min(len(failed), 3)], "; "))
		case elapsed > timeout:
			return nil, cli.Failure(api.ExitTimeout, "%s after %v, and the others go on; see clusterctl image list", state, timeout)
		case live.Terminal():
			live.Show(output.ProgressLine(wanted.Name, elapsed, state))
		case elapsed > await.NoticeAfter && state != noticed:
			noticed = state
			p.Note("waiting for image %s (%s)", wanted.Name, state)
		}
		if !backoff.Sleep(ctx, pause) {
			return nil, ctx.Err()
		}
	}
}

func imageHostsOf(image api.Image) (have, failed []string, busy int) {
	for _, m := range image.Machines {
		switch {
		case !m.Keeps:
		case m.Problem != "":
			failed = append(failed, output.HostOf(m.MachineName)+": "+m.Problem)
		case m.Has:
			have = append(have, output.HostOf(m.MachineName))
		default:
			busy++
		}
	}
	return have, failed, busy
}
