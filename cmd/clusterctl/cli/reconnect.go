package cli

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

const (
	reconnectFor  = 30 * time.Second // how long a lost connection is tried again
	reconnectEach = 500 * time.Millisecond
)

// Reconnecting watches again when the connection is lost, until nothing was heard for a
// while, and returns the error that ended it.
func Reconnecting(ctx context.Context, watch func() (heard bool, err error)) error {
	lost := time.Now()
	for {
		heard, err := watch()
		if heard {
			lost = time.Now()
		}
		if ctx.Err() != nil || api.ExitCode(err) != api.ExitNoAnswer || time.Since(lost) > reconnectFor {
			return err
		}
		registry.Sleep(ctx, reconnectEach)
	}
}
