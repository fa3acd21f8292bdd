package update

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/release"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// ExplainVersionSkew adds the likely cause when a half-upgraded cluster refuses texts that
// passed the checks here.
func ExplainVersionSkew(ctx context.Context, client *api.Client, err error) error {
	if api.ExitCode(err) != api.ExitUsage {
		return err
	}
	list, unknown := client.MachinesUncounted(ctx)
	if unknown != nil {
		return err
	}
	return errors.Join(err, otherRelease(list.Machines, release.Version()))
}

// otherRelease says that the leading control machine has a different release from this
// program.
func otherRelease(machines []api.Machine, here string) error {
	for _, m := range machines {
		if m.Leader && m.Software != "" && m.Software != here {
			return cli.Failure(api.ExitUsage, "%s has clusterd %s, and this is clusterctl %s: if clusterd is older, upgrade the control machines first", output.MachineName(m), m.Software, here)
		}
	}
	return nil
}

// How long the cluster may take to say how far a request got: a person who interrupts a
// command wants it to end, and a clusterd that was killed is back after some seconds.
const (
	interruptedMax = 2 * time.Second
	restartedMax   = 10 * time.Second
)

// ExplainCutOff says how far the changes got when their response is lost, because the command
// was interrupted or clusterd ended. Other errors are returned unchanged.
func ExplainCutOff(ctx context.Context, client *api.Client, request api.Apply, err error) error {
	interrupted := ctx.Err() != nil
	var dial *net.OpError
	unsent := errors.As(err, &dial) && dial.Op == "dial"
	isCutOff := interrupted || api.IDOf(err) == api.NotReached
	if len(request.Changes) < 2 || unsent || !isCutOff {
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
	// A restart leaves no visible change to count.
	countable := !slices.ContainsFunc(request.Changes, func(c api.Change) bool { return c.Restart })
	for countable && ctx.Err() == nil {
		if n, err := countApplied(ctx, client, request.Changes); err == nil {
			far = fmt.Sprintf("at least %d of %d units are changed", n, len(request.Changes))
			break
		}
		backoff.Sleep(ctx, time.Second/2)
	}
	if interrupted {
		return cli.Failure(api.ExitCanceled, "interrupted; %s; run the same command again to finish", far)
	}
	return cli.Failure(api.ExitNoAnswer, "%v\n%s; run the same command again to finish", err, far)
}

// countApplied counts the changes that the cluster has.
func countApplied(ctx context.Context, client *api.Client, changes []api.Change) (n int, err error) {
	found, err := cli.Lookup(ctx, client, changedNames(changes))
	if err != nil {
		return 0, err
	}
	for _, c := range changes {
		if isApplied(c, found[c.Name]) {
			n++
		}
	}
	return n, nil
}

// isApplied reports whether a unit is as a change asks.
func isApplied(c api.Change, u api.Unit) bool {
	if c.Target == api.TargetGone {
		return !u.Known
	}
	hasText := c.File == "" || u.Hash == c.File
	hasTarget := c.Target == "" || u.Target == c.Target
	return u.Known && hasText && hasTarget
}
