package await

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
)

// Begin begins a release. If a volume of the set is moving, it waits for the end of the move, since
// the release needs a snapshot. With --no-block it returns that as an error.
func (f *Flags) Begin(
	ctx context.Context, p *cli.Program, client *api.Client, set string, request api.ReleaseRequest,
) (api.Released, error) {
	began := time.Now()
	notices := NewNotices(p)
	for {
		released, err := api.ReleaseCall.At(set).Do(ctx, client, request) // the cluster waits for some seconds
		switch {
		case err != nil && (ctx.Err() != nil || api.IDOf(err) == api.NotReached):
			const format = "%w; the release has begun as a whole, or not at all; see clusterctl history --set %s"
			return released, fmt.Errorf(format, err, set)
		case api.IDOf(err) != api.VolumeMoving || f.NoBlock:
			return released, err
		case f.Timeout > 0 && time.Since(began) > f.Timeout:
			return released, cli.Failure(api.ExitTimeout, "not done after %v: %v", f.Timeout, err)
		}
		move, _, _ := strings.Cut(strings.TrimPrefix(err.Error(), "application "+set+": "), "; ")
		notices.Print(time.Now(), Awaited{Subject: "a snapshot before the release", State: move})
	}
}
