package unitcmd

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// update carries out the plan of a command that changes units: it sends the changes, waits for their
// result, checks what visitors get, and records the outcome. The commands differ only in how they
// make the plan. That of a set is sent as a release, and any other as one request.
type update struct {
	p      *cli.Program
	client *api.Client
	verb   string
	wait   *await.Flags // nil: the command never waits
	// subject follows the verb in the error of a refused request; empty: none.
	subject string

	// replaced has the present texts of the units that get another one.
	replaced map[unit.Name]unit.Hash
	// routed is for [await.Flags.Sites], in a change that is no release. confirming is as in [await.Release].
	routed, confirming []unit.Name
	// warnsOfSites makes a site that is down a warning, for the commands whose exit code ignores that.
	warnsOfSites bool
	secrets      []api.SecretResult // that the command has stored before
	watches      await.Watches
	// accepted prints what the cluster's answer says, and returns what to wait for.
	accepted func(api.Applied) []deploy.Goal
}

// send carries out a request, which may have no changes.
func (u update) send(ctx context.Context, request api.Apply) error {
	var applied api.Applied
	if len(request.Changes) > 0 {
		var err error
		applied, err = u.client.Apply(ctx, request)
		if err != nil {
			err = explainVersionSkew(ctx, u.client, ExplainCutOff(ctx, u.client, request, err))
			return fmt.Errorf("%s: %w", strings.TrimSpace(u.verb+" "+u.subject), err)
		}
		unitreport.RecordChanges(u.p)
	}
	defer u.awaitGuards(ctx, applied.Tightens)
	goals := u.accepted(applied)
	for i, g := range goals {
		goals[i].Replaces = u.replaced[g.Name]
	}
	hasWaited, err := u.await(ctx, goals, applied)
	unitreport.Conclude(u.p, hasWaited, err)
	return err
}

// await waits for the goals, and reports whether the result of all changes is known.
func (u update) await(ctx context.Context, goals []deploy.Goal, applied api.Applied) (hasWaited bool, _ error) {
	switch {
	case u.wait == nil:
		return !u.noteNotAwaited(applied), nil
	case u.wait.NoBlock && u.verb == "apply": // its plan has named the units
		return len(goals) == 0, nil
	case u.wait.NoBlock:
		return len(goals) == 0, u.wait.Wait(ctx, u.p, u.client, u.verb, goals...)
	case len(goals) > 0:
		if err := u.watches.Wait(ctx, u.p, u.client, u.verb, goals, u.wait.Timeout); err != nil {
			return true, err
		}
	}
	u.wait.Writes(ctx, u.p, u.client, u.confirming)
	err := u.wait.Sites(ctx, u.p, u.client, u.verb, u.routed)
	if err != nil && u.warnsOfSites {
		u.p.Warn(err.Error())
		unitreport.Fail(u.p, err)
		return true, nil
	}
	return true, err
}

// noteNotAwaited names the launched units that submit has changed, and reports whether there are any.
func (u update) noteNotAwaited(applied api.Applied) bool {
	var changing []unit.Name
	for _, after := range applied.Units {
		if u.replaced[after.Name] != "" && after.Target == api.TargetLaunched && !after.Finished {
			changing = append(changing, after.Name)
		}
	}
	if len(changing) == 0 {
		return false
	}
	const format = "%s has not waited for the update of %s, which can still fail and be rolled back; to wait for the result, use start --replace"
	u.p.Warn(fmt.Sprintf(format, u.verb, phrase.SomeOf(changing)))
	return true
}

// release carries out the next release of the set that r names.
func (u update) release(ctx context.Context, request api.ReleaseRequest, r await.Release) error {
	for _, part := range request.Split() {
		if err := api.StoreFilesCall.At(r.Set).Send(ctx, u.client, part); err != nil {
			return fmt.Errorf("%s: %w; nothing was changed", u.verb, err)
		}
	}
	released, err := u.wait.Begin(ctx, u.p, u.client, r.Set, request)
	if err != nil {
		return fmt.Errorf("%s: %w", u.verb, explainVersionSkew(ctx, u.client, err))
	}
	defer u.awaitGuards(ctx, released.Tightens)
	slices.Sort(released.Changes)
	r.Released = released
	r.Others = slices.DeleteFunc(u.accepted(api.Applied{Notes: released.Notes}), func(g deploy.Goal) bool {
		_, changes := slices.BinarySearch(released.Changes, g.Name)
		return changes
	})
	r.Replaced = u.replaced
	r.Confirming = u.confirming
	return u.wait.Release(ctx, u.p, u.client, u.verb, r)
}

func (u update) awaitGuards(ctx context.Context, tightens bool) {
	if tightens {
		u.wait.Guards(ctx, u.p, u.client)
	} else {
		u.wait.Passwords(ctx, u.p, u.client, u.secrets)
	}
}

// newUpdate returns the update for a request that names its units one by one, and adds its plan to the report.
func newUpdate(
	ctx context.Context, p *cli.Program, client *api.Client, verb string, request api.Apply, wait *await.Flags,
) (update, error) {
	u := update{p: p, client: client, verb: verb, wait: wait, warnsOfSites: true, replaced: map[unit.Name]unit.Hash{}}
	replaces := slices.ContainsFunc(request.Changes, func(c api.Change) bool { return c.Replace })
	if !replaces && p.Report == nil {
		return u, nil
	}
	changes, err := readChanges(ctx, client, verb, request, p.Report != nil)
	if err != nil {
		return u, err
	}
	reportChanges(p, changes)
	for _, c := range changes {
		if !c.changesText() {
			continue
		}
		u.replaced[c.Name] = c.before.Hash
		if c.targetAfter() == api.TargetLaunched && mayHaveRoute(request.Files[c.File]) {
			u.routed = append(u.routed, c.Name)
		}
	}
	if slices.ContainsFunc(slices.Collect(maps.Values(request.Files)), mayPauseWrites) {
		u.confirming = u.routed
	}
	return u, nil
}
