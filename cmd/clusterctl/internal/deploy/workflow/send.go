package workflow

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/precheck"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/update"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// sendWhileCopying sends the plan while the new images get their further replicas. If the only replica is lost
// meanwhile, the release is rolled back. A migration can't be, so the replicas come before it.
func (a *attempt) sendWhileCopying(ctx context.Context) error {
	if len(a.builds.pushed) == 0 {
		return a.send(ctx)
	}
	timeout := min(copiesTimeout, cmp.Or(a.options.Wait.Timeout, copiesTimeout))
	if _, migrates := precheck.Migration(a.plan); migrates {
		a.builds.awaitCopies(ctx, timeout)
	}
	if err := a.send(ctx); err != nil {
		if cli.ExitCode(err) == api.ExitTimeout { // the release goes on
			a.builds.awaitCopies(ctx, 0)
		}
		return err
	}
	a.builds.awaitCopies(ctx, timeout)
	return ctx.Err()
}

// send sends the changes and waits until the cluster is as the files say.
func (a *attempt) send(ctx context.Context) error {
	if a.set != nil && a.hasWork() {
		return a.release(ctx)
	}
	u := a.newUpdate()
	u.Watches = watchStarts(a.plan, a.units, a.request.Changes)
	var suspects []deploy.Goal
	if len(a.request.Changes) == 0 {
		suspects, u.Watches = watchSuspects(a.p, a.plan, a.units, time.Now())
	}
	u.Accepted = func(applied api.Applied) []deploy.Goal {
		if len(a.request.Changes) == 0 {
			return suspects
		}
		a.noteUnplanned(applied)
		return a.plan.Goals(applied)
	}
	return u.Send(ctx, a.request)
}

// newUpdate returns the update that carries out the plan.
func (a *attempt) newUpdate() update.Update {
	u := update.Update{Program: a.p, Client: a.client, Verb: "apply", Wait: a.options.Wait}
	u.Replaced = map[unit.Name]unit.Hash{}
	u.Routed = a.routedUnits()
	u.Confirming = a.confirmingUnits()
	u.Secrets = a.provision.Changed
	for _, s := range a.plan {
		if s.Change.Replace {
			u.Replaced[s.Name] = s.Before
		}
	}
	return u
}

// release begins the application's next release, and waits for its end.
func (a *attempt) release(ctx context.Context) error {
	request := a.releaseRequest()
	request.ComposeFile = composeFile(a.env)
	hasBegun := false
	u := a.newUpdate()
	u.Accepted = func(applied api.Applied) []deploy.Goal {
		hasBegun = true
		a.noteUnplanned(applied)
		return a.plan.Awaited()
	}
	err := u.Release(ctx, request, await.Release{Set: a.set.Name})
	if exit := cli.ExitCode(err); hasBegun && (exit == api.ExitFailed || exit == api.ExitWentBack) {
		noteKeptPulls(ctx, a.p, a.client, a.set.Name, a.plan, exit == api.ExitWentBack)
	}
	return err
}

// routedUnits returns the changed units that may have a route; all such units, if the plan changes nothing.
// A one-off command has none: it may be the repair of a site that is down.
func (a *attempt) routedUnits() (names []unit.Name) {
	if a.options.Selection != nil && !a.options.Selection.WatchStarts {
		return nil
	}
	for _, s := range a.plan {
		counts := s.Action != deploy.Keep || len(a.request.Changes) == 0
		if counts && s.Text != nil && update.MayHaveRoute(s.Text.Bytes) {
			names = append(names, s.Name)
		}
	}
	return names
}

// confirmingUnits returns the units whose routes may wait for a standby. The unchanged ones count too, since
// another unit's new volume pauses their writes.
func (a *attempt) confirmingUnits() (names []unit.Name) {
	if a.options.Selection != nil && !a.options.Selection.WatchStarts {
		return nil
	}
	mayPause := func(s deploy.Step) bool { return s.Text != nil && update.MayPauseWrites(s.Text.Bytes) }
	if !slices.ContainsFunc(a.plan, mayPause) {
		return nil
	}
	for _, s := range a.plan {
		if s.Text != nil && update.MayHaveRoute(s.Text.Bytes) {
			names = append(names, s.Name)
		}
	}
	return names
}
