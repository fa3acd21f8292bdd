package unitcmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// How long the cluster may take to say how far a request got: a person who interrupts a
// command wants it to end, and a clusterd that was killed is back after some seconds.
const (
	interruptedMax = 2 * time.Second
	restartedMax   = 10 * time.Second
)

// CutOff says how far the changes got when their answer is lost, because the command
// was interrupted or clusterd ended. Other errors are returned unchanged.
func CutOff(ctx context.Context, client *api.Client, request api.Apply, err error) error {
	interrupted := ctx.Err() != nil
	var dial *net.OpError
	unsent := errors.As(err, &dial) && dial.Op == "dial"
	if len(request.Changes) < 2 || unsent || !interrupted && api.IDOf(err) != api.NotReached {
		return err
	}
	limit := restartedMax
	if interrupted {
		limit = interruptedMax
		cli.AllowCleanup(ctx)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	far := fmt.Sprintf("some of %d units may be changed", len(request.Changes))
	countable := !slices.ContainsFunc(request.Changes, func(c api.Change) bool { return c.Restart }) // a restart leaves no visible change to count
	for countable && ctx.Err() == nil {
		if n, err := arrived(ctx, client, request.Changes); err == nil {
			far = fmt.Sprintf("at least %d of %d units are changed", n, len(request.Changes))
			break
		}
		registry.Sleep(ctx, time.Second/2)
	}
	if interrupted {
		return cli.Failure(api.ExitCanceled, "interrupted; %s; run the same command again to finish", far)
	}
	return cli.Failure(api.ExitNoAnswer, "%v\n%s; run the same command again to finish", err, far)
}

// arrived counts the changes that the cluster has.
func arrived(ctx context.Context, client *api.Client, changes []api.Change) (n int, err error) {
	names := make([]unit.Name, len(changes))
	for i, c := range changes {
		names[i] = c.Name
	}
	found, err := cli.Lookup(ctx, client, names)
	if err != nil {
		return 0, err
	}
	for _, c := range changes {
		u, gone := found[c.Name], c.Target == api.TargetGone
		if gone == !u.Known && (gone || (c.File == "" || u.Hash == c.File) && (c.Target == "" || u.Target == c.Target)) {
			n++
		}
	}
	return n, nil
}
