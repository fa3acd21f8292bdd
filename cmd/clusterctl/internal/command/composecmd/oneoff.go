package composecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/remote"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/workflow"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/cmd/internal/unitdir"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/unitcalls"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// runOneOff prepares the copy, and runs the command in it; see package unit/container/oneoff.
func (c *command) runOneOff(ctx context.Context, pr *project, o runOptions) error {
	client, err := c.p.Client()
	if err != nil {
		return err
	}
	p, setup := *c.p, *c
	p.Stdout, setup.p = p.Stderr, &p // standard output is the command's alone
	what := "compose run " + o.copied.Service
	d, err := c.readDeployed(ctx, pr)
	if err == nil {
		err = d.checkOrigin(ctx)
	}
	if err == nil {
		err = d.followSeparateCopy(ctx)
	}
	if err != nil {
		return err
	}
	pr.request.Services, pr.RemoveOrphans = slices.Concat(pr.request.Services, d.services()), false // the same conversion as in up
	copied, err := workflow.NewOneOff(ctx, &p, client, pr.request, o.copied)
	if err != nil {
		return err
	}
	end, err := keepLease(ctx, client, pr.name, copied.Unit)
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	defer end()
	if o.copied.Launched, err = setup.startLacking(ctx, client, pr, copied.Project, o.copied); err != nil {
		return err
	}
	if copied.Project.AsksDeployed { // the copy may have to follow a service that was just started
		if copied, err = workflow.NewOneOff(ctx, &p, client, pr.request, o.copied); err != nil {
			return err
		}
	}
	request, err := copied.Provide(ctx, o.copied, o.pull == "always")
	if err != nil {
		return err
	}
	applied, err := client.Apply(ctx, request)
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	p.Stdout = io.Discard
	goal := deploy.Goal{Verb: deploy.VerbStart, Name: copied.Unit, Generation: applied.Units[0].Generation}
	if err := await.Wait(ctx, &p, client, "compose run", []deploy.Goal{goal}, 0); err != nil {
		if ctx.Err() != nil {
			return cli.Failure(api.ExitCanceled, "%s: interrupted before the command began", what)
		}
		return err
	}
	ctx, stop := untilMachineIsLost(ctx, client, copied.Unit)
	defer stop()
	o.exec.Env = copied.Variables
	err = remote.StartOneOff(ctx, c.p, client, what, copied.Unit, o.exec)
	if errors.Is(err, context.Canceled) && context.Cause(ctx) == errMachineLost {
		err = errMachineLost
	} else if errors.Is(err, context.Canceled) {
		return cli.Failure(api.ExitCanceled, "%s: interrupted; its container is removed, so check how far the command got", what)
	}
	problem, isProblem := errors.AsType[*api.Problem](err)
	if err == errMachineLost || isProblem && problem.Exit == api.ExitNoAnswer { // exit code 7 would say that a retry is safe
		return cli.Failure(api.ExitFailed, "%v; the command is not repeated, so check how far it got", err)
	}
	return err
}

var errMachineLost = errors.New("compose run: the container's machine is lost")

// untilMachineIsLost ends a session long before TCP would give up on a machine without power.
func untilMachineIsLost(ctx context.Context, client *api.Client, name unit.Name) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	updates, unfollow := await.Follow(ctx, client, []unit.Name{name})
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for update := range updates {
			if update.Unit.Why == unitcalls.OneOffMachineLost {
				cancel(errMachineLost)
			}
		}
	})
	return ctx, func() { unfollow(); watcher.Wait(); cancel(nil) }
}

// keepLease takes a unit's lease, and renews it until end is called.
func keepLease(ctx context.Context, client *api.Client, set string, name unit.Name) (end func(), err error) {
	const interval = unitcalls.OneOffTTL / 6
	if err := rpc.Send(ctx, client, rpc.At(unitcalls.RenewOneOffCall, set, string(name)), api.None{}); err != nil {
		return nil, err
	}
	try := func(ctx context.Context, call rpc.Call[api.None, api.None]) {
		ctx, cancel := context.WithTimeout(ctx, interval)
		defer cancel()
		// another renewal follows, or the lease expires
		_ = rpc.Send(ctx, client, rpc.At(call, set, string(name)), api.None{})
	}
	ctx, cancel := context.WithCancel(ctx)
	var renewer sync.WaitGroup
	renewer.Go(func() {
		for backoff.Sleep(ctx, interval) {
			try(ctx, unitcalls.RenewOneOffCall)
		}
	})
	return func() {
		cancel()
		renewer.Wait()
		try(context.WithoutCancel(ctx), unitcalls.EndOneOffCall)
	}, nil
}

// startLacking starts what the copy needs and the cluster lacks, and returns the units that are
// started then. That takes a release, which waits for one that is under way instead of superseding it.
func (c *command) startLacking(ctx context.Context, client *api.Client, pr *project, whole *compose.Project, o compose.OneOff) (launched []unit.Name, err error) {
	needed := slices.DeleteFunc(pr.withDependencies([]string{o.Service}), func(name string) bool { return name == o.Service || o.NoDeps })
	for waited, started := false, false; ; {
		set, err := api.SetCall.At(pr.name).Do(ctx, client, api.None{})
		if err != nil {
			return nil, err
		}
		members, err := client.UnitsOfSet(ctx, pr.name)
		if err != nil {
			return nil, err
		}
		switch services, lacks := lacking(whole, needed, members.Units); {
		case !lacks || started:
			for _, u := range members.Units {
				if u.Target == api.TargetLaunched && !u.Finished {
					launched = append(launched, u.Name)
				}
			}
			return launched, nil
		case set.Latest().UnderWay():
			if !waited {
				c.p.Note("clusterctl: waiting for release %d of %s to end", set.Latest().Number, pr.name)
			}
			waited = true
			backoff.Sleep(ctx, time.Second) // the next call returns an interruption
		default:
			if err := c.up(ctx, pr, services, workflow.Options{Wait: &await.Flags{}}); err != nil {
				return nil, err
			}
			started = true
		}
	}
}

// lacking returns the needed services that are not started, or have failed. lacks is also true if
// only a network or a volume of the project is missing.
func lacking(whole *compose.Project, needed []string, members []api.Unit) (services []string, lacks bool) {
	exists, started := map[unit.Name]bool{}, map[string]bool{}
	for _, u := range members {
		exists[u.Name] = u.Target != api.TargetGone
		failed := u.Failure != "" || len(u.States) == 1 && u.States[0].Active == "failed"
		if u.Target == api.TargetLaunched && !failed {
			started[u.Description] = true
		}
	}
	for _, u := range whole.Units {
		name, _ := unitdir.UnitOf(u.File) // the converter has checked it
		switch {
		case u.Service == "":
			lacks = lacks || !exists[name]
		case slices.Contains(needed, u.Service) && !started[u.Service+" of "+whole.Name]:
			services, lacks = append(services, u.Service), true
		}
	}
	slices.Sort(services)
	return slices.Compact(services), lacks
}
