package update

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

// Update carries out the plan of a command that changes units: it sends the changes, waits for their
// result, checks what visitors get, and records the outcome. The plan of an application is sent with
// [Update.Release], and any other with [Update.Send].
type Update struct {
	Program *cli.Program
	Client  *api.Client
	Verb    string       // the command's name, which begins its errors
	Wait    *await.Flags // nil: the command never waits
	// Subject follows the verb in the error of a refused request; empty: none.
	Subject string

	// Replaced has the present texts of the units that get another one.
	Replaced map[unit.Name]unit.Hash
	// Routed are the units whose sites are checked afterwards, in a change that is no release.
	Routed []unit.Name
	// Confirming are the units whose routes may wait for a standby.
	Confirming []unit.Name
	// Secrets are those that the command has stored before.
	Secrets []api.SecretResult
	// Watches says for how long started services must stay up.
	Watches await.Watches
	// Accepted prints what the cluster's response says, and returns the goals to wait for.
	Accepted func(api.Applied) []deploy.Goal

	// warnsOfSites makes a site that is down a warning, for the commands whose exit code ignores that.
	warnsOfSites bool
}

// Send carries out a request, which may have no changes.
func (u Update) Send(ctx context.Context, request api.Apply) error {
	var applied api.Applied
	if len(request.Changes) > 0 {
		var err error
		applied, err = u.Client.Apply(ctx, request)
		if err != nil {
			err = ExplainVersionSkew(ctx, u.Client, ExplainCutOff(ctx, u.Client, request, err))
			return fmt.Errorf("%s: %w", strings.TrimSpace(u.Verb+" "+u.Subject), err)
		}
		unitreport.RecordChanges(u.Program)
	}
	defer u.awaitGuards(ctx, applied.Tightens)
	goals := u.Accepted(applied)
	for i, g := range goals {
		goals[i].Replaces = u.Replaced[g.Name]
	}
	hasWaited, err := u.await(ctx, goals, applied)
	unitreport.Conclude(u.Program, hasWaited, err)
	return err
}

// await waits for the goals, and reports whether the result of all changes is known.
func (u Update) await(ctx context.Context, goals []deploy.Goal, applied api.Applied) (hasWaited bool, _ error) {
	switch {
	case u.Wait == nil:
		return !u.noteNotAwaited(applied), nil
	case u.Wait.NoBlock && u.Verb == "apply": // its plan has named the units
		return len(goals) == 0, nil
	case u.Wait.NoBlock:
		return len(goals) == 0, u.Wait.Wait(ctx, u.Program, u.Client, u.Verb, goals...)
	case len(goals) > 0:
		if err := u.Watches.Wait(ctx, u.Program, u.Client, u.Verb, goals, u.Wait.Timeout); err != nil {
			return true, err
		}
	}
	u.Wait.Writes(ctx, u.Program, u.Client, u.Confirming)
	err := u.Wait.Sites(ctx, u.Program, u.Client, u.Verb, u.Routed)
	if err != nil && u.warnsOfSites {
		u.Program.Warn(err.Error())
		unitreport.Fail(u.Program, err)
		return true, nil
	}
	return true, err
}

// noteNotAwaited names the launched units that submit has changed, and reports whether there are any.
func (u Update) noteNotAwaited(applied api.Applied) bool {
	var changing []unit.Name
	for _, after := range applied.Units {
		if u.Replaced[after.Name] != "" && after.Target == api.TargetLaunched && !after.Finished {
			changing = append(changing, after.Name)
		}
	}
	if len(changing) == 0 {
		return false
	}
	const format = "%s has not waited for the update of %s, which can still fail and be rolled back; to wait for the result, use start --replace"
	u.Program.Warn(fmt.Sprintf(format, u.Verb, phrase.SomeOf(changing)))
	return true
}

// Release carries out the next release of the application that r names.
func (u Update) Release(ctx context.Context, request api.ReleaseRequest, r await.Release) error {
	for _, part := range request.Split() {
		if err := api.StoreFilesCall.At(r.Set).Send(ctx, u.Client, part); err != nil {
			return fmt.Errorf("%s: %w; nothing was changed", u.Verb, err)
		}
	}
	released, err := u.Wait.Begin(ctx, u.Program, u.Client, r.Set, request)
	if err != nil {
		return fmt.Errorf("%s: %w", u.Verb, ExplainVersionSkew(ctx, u.Client, err))
	}
	defer u.awaitGuards(ctx, released.Tightens)
	slices.Sort(released.Changes)
	r.Released = released
	r.Others = slices.DeleteFunc(u.Accepted(api.Applied{Notes: released.Notes}), func(g deploy.Goal) bool {
		_, changes := slices.BinarySearch(released.Changes, g.Name)
		return changes
	})
	r.Replaced = u.Replaced
	r.Confirming = u.Confirming
	return u.Wait.Release(ctx, u.Program, u.Client, u.Verb, r)
}

func (u Update) awaitGuards(ctx context.Context, tightens bool) {
	if tightens {
		u.Wait.Guards(ctx, u.Program, u.Client)
	} else {
		u.Wait.Passwords(ctx, u.Program, u.Client, u.Secrets)
	}
}

// New returns the update for a request that names its units one by one, and adds its plan to the report.
func New(
	ctx context.Context, p *cli.Program, client *api.Client, verb string, request api.Apply, wait *await.Flags,
) (Update, error) {
	u := Update{Program: p, Client: client, Verb: verb, Wait: wait, warnsOfSites: true}
	u.Replaced = map[unit.Name]unit.Hash{}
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
		u.Replaced[c.Name] = c.before.Hash
		if c.targetAfter() == api.TargetLaunched && MayHaveRoute(request.Files[c.File]) {
			u.Routed = append(u.Routed, c.Name)
		}
	}
	if slices.ContainsFunc(slices.Collect(maps.Values(request.Files)), MayPauseWrites) {
		u.Confirming = u.Routed
	}
	return u, nil
}
