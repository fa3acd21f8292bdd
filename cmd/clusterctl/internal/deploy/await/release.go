package await

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// The engine decides whether a release is good. Until it has, units that are done are reported,
// and failures are only shown as what is waited for.

// Release is a release that a command has begun.
type Release struct {
	api.Released
	Set    string
	Others []deploy.Goal // of units that the release doesn't change
	// Replaced has the previous texts of the units that get another one; see [deploy.Goal].
	Replaced map[unit.Name]unit.Hash
	// Confirming are the units whose routes have to take writes afterwards; see [Flags.Writes].
	Confirming []unit.Name
}

// setUpdate is a set as it is now, or why that isn't known.
type setUpdate struct {
	api.Set
	err error
}

// Release waits until a release has ended, and returns its failure. With --no-block it returns at once.
func (f *Flags) Release(ctx context.Context, p *cli.Program, client *api.Client, verb string, r Release) error {
	unitreport.RecordChanges(p)
	err := f.release(ctx, p, client, verb, &r)
	unitreport.ConcludeRelease(p, r.Release, !f.NoBlock, err)
	return err
}

// release is [Flags.Release], and keeps the state of the release in r up to date.
func (f *Flags) release(ctx context.Context, p *cli.Program, client *api.Client, verb string, r *Release) error {
	if f.NoBlock {
		if r.Release.Waits() {
			noteQueued(ctx, p, client, *r)
		}
		return nil
	}
	queued := newWaiter(p, verb, nil, f.Timeout)
	if r.Release.Waits() {
		queued.release = r
		if err := queued.awaitTurn(ctx, client); err != nil {
			return err
		}
	}
	goals := slices.Clone(r.Others)
	for _, name := range r.Changes {
		goals = append(goals, deploy.Goal{Verb: deploy.VerbStart, Name: name, Release: r.Release.ID, Restores: r.Release.BackTo != 0})
	}
	for _, name := range r.Removes {
		goals = append(goals, deploy.Goal{Verb: deploy.VerbDestroy, Name: name, Release: r.Release.ID})
	}
	for i := range goals {
		goals[i].Applied, goals[i].Typed = true, verb
		goals[i].Replaces = r.Replaced[goals[i].Name]
	}
	w := newWaiter(p, verb, goals, f.Timeout)
	w.over = queued.over // the time limit includes the wait for the turn
	following, stop := context.WithCancel(ctx)
	w.release = r
	w.sets = followSet(following, client, r.Set)
	err := w.watch(ctx, client)
	stop()
	for range w.sets { // until the goroutine is gone
	}
	if w.sets = nil; err != nil {
		return err
	}
	return w.conclude(ctx, client)
}

// followSet sends a set whenever it has changed, until ctx ends.
func followSet(ctx context.Context, client *api.Client, name string) <-chan setUpdate {
	updates := make(chan setUpdate)
	send := func(u setUpdate) {
		select {
		case updates <- u:
		case <-ctx.Done():
		}
	}
	go func() {
		defer close(updates)
		call := rpc.Of(api.SetCall.At(name))
		err := cli.Reconnecting(ctx, func() (heard bool, err error) {
			for next := call; ; heard = true {
				set, err := rpc.Do(ctx, client, next, api.None{})
				if err != nil {
					return heard, err
				}
				if set.Stale == 0 { // an old copy may not have the release yet
					send(setUpdate{Set: set})
				}
				next = rpc.With(call, "revision", strconv.FormatInt(int64(set.Revision), 10))
			}
		})
		send(setUpdate{err: err})
	}()
	return updates
}

// Turns waits until the releases that are about to change some of the units have ended. Until then the
// units' states are those of their previous versions.
func Turns(ctx context.Context, client *api.Client, units []api.Unit) error {
	bySet := map[string][]api.Unit{}
	for _, u := range units {
		bySet[u.Set] = append(bySet[u.Set], u)
	}
	delete(bySet, "")
	for name, members := range bySet {
		if err := awaitTurns(ctx, client, name, members); err != nil {
			return err
		}
	}
	return nil
}

func awaitTurns(ctx context.Context, client *api.Client, name string, members []api.Unit) error {
	set, err := api.SetCall.At(name).Do(ctx, client, api.None{})
	if err != nil || set.Latest().State != api.ReleaseInProgress {
		return nil // an error shows at the next call
	}
	list, err := api.ReleaseUnitsCall.At(name).At(fmt.Sprint(set.Latest().Number)).Do(ctx, client, api.None{})
	if err != nil {
		return err
	}
	has := map[unit.Name]unit.Hash{}
	for _, u := range members {
		has[u.Name] = u.Hash
	}
	changes := func(u api.ReleaseUnit) bool { return cmp.Or(has[u.Name], u.File) != u.File }
	if !set.Latest().Waits() && !slices.ContainsFunc(list.Units, changes) { // a waiting one is planned again
		return nil
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	for u := range followSet(ctx, client, name) {
		if u.err != nil || !u.Latest().UnderWay() {
			return u.err
		}
	}
	return ctx.Err()
}

// releasing says that a release is waited for, and has not ended.
func (w *waiter) releasing() bool { return w.release != nil && w.release.Release.UnderWay() }

// observeSet takes the release's present state from its set.
func (w *waiter) observeSet(set api.Set) error {
	w.canRollBack = slices.ContainsFunc(set.Releases, api.Release.IsComplete)
	r := &w.release.Release
	i := slices.IndexFunc(set.Releases, func(other api.Release) bool { return other.ID == r.ID })
	if i < 0 {
		return cli.Failure(api.ExitFailed, "%s: the application %s no longer has release %d: it was destroyed, or the cluster was restored from a backup", w.verb, set.Name, r.Number)
	}
	*r = set.Releases[i]
	if r.State == api.ReleaseSuperseded {
		by := "an apply without a release"
		for _, later := range set.Releases[:i] {
			if !later.NotBegun {
				by = fmt.Sprintf("release %d, from %s", later.Number, cmp.Or(later.Who, "someone"))
			}
		}
		if r.NotBegun {
			return cli.Failure(api.ExitFailed, "%s: release %d of %s was canceled before its turn by %s; see clusterctl history --set %[3]s", w.verb, r.Number, set.Name, by)
		}
		return cli.Failure(api.ExitFailed, "%s: release %d of %s was superseded by %s; see clusterctl history --set %[3]s", w.verb, r.Number, set.Name, by)
	}
	return nil
}

// conclude reports a release that has ended.
func (w *waiter) conclude(ctx context.Context, client *api.Client) error {
	r := w.release.Release
	if r.State == api.ReleaseRolledBack || len(r.Kept) > 0 {
		return errors.Join(w.releaseError(ctx, client), w.stillFailing(ctx, client))
	}
	units, err := cli.Lookup(ctx, client, w.openNames())
	if err != nil {
		return fmt.Errorf("%s: release %d of %s is %s; read its units: %w", w.verb, r.Number, w.release.Set, r.State, err)
	}
	var unstarted []unit.Name
	for _, name := range w.openNames() {
		i, u := w.open[name], units[name]
		g := &w.goals[i]
		if u.Name = name; g.Verb == deploy.VerbDestroy {
			if g.Release, g.Generation = "", cmp.Or(g.Generation, u.Generation); u.Known && u.Target != api.TargetGone {
				w.finish(i, deploy.Outcome{}) // a later release has kept it
			}
			continue
		}
		if !g.Admit(u) {
			unstarted = append(unstarted, name)
			w.finish(i, deploy.Outcome{})
			continue
		}
		// What is still open after a good release is waited for as after any change.
		if o := g.Concluded(u); o.Done && o.Err == nil && g.Release != "" && u.Rollout == nil || r.Failure != nil || waitsForDead(u) && (o.Done || g.Release != "") {
			w.finish(i, o)
		}
	}
	if len(r.DeadMachines) > 0 {
		w.p.Note("clusterctl: note: release %d did not wait for %s: the instances there are updated when they return", r.Number, deadMachines(r.DeadMachines))
	}
	if len(unstarted) > 0 && r.Failure != nil {
		w.p.Note("clusterctl: note: not started, because an earlier step failed: %s; correct that, and apply again", phrase.SomeOf(unstarted))
	}
	if err := w.watch(ctx, client); err != nil {
		return err
	}
	if err := w.result(ctx, client); err != nil {
		return err
	}
	if r.Failure != nil { // the unit may be between two failures
		return w.releaseError(ctx, client)
	}
	if f := r.Unknown; f != nil {
		return notKnown(w.verb, fmt.Sprintf("release %d of %s is", r.Number, w.release.Set), f.Unit, f.Cause)
	}
	if takesWrites := (&Flags{Timeout: w.timeout}).Writes(ctx, w.p, client, w.release.Confirming); !takesWrites {
		return nil
	}
	if w.hasWaited || w.live.Terminal() {
		w.p.Note("release %d of %s is good", r.Number, w.release.Set)
	}
	return nil
}

// stillFailing names the units of a rolled-back release that don't work with their previous version either.
func (w *waiter) stillFailing(ctx context.Context, client *api.Client) error {
	names := slices.Concat(w.release.Changes, w.release.Removes)
	units, _ := cli.Lookup(ctx, client, names) // without an answer, the release's own error is all there is
	names = slices.DeleteFunc(names, func(name unit.Name) bool {
		if slices.Contains(w.release.Release.Kept, name) {
			return true
		}
		u := units[name]
		o := deploy.Goal{Verb: deploy.VerbStart, Name: name}.Concluded(u)
		return u.Target != api.TargetLaunched || u.Finished || deploy.Runs(u) || o.Err == nil || o.Unsure
	})
	names, repairs := repairLines(w.release.Release, names)
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("not running with the previous version either: %s; see clusterctl status %s%s", phrase.SomeOf(names), names[0], repairs)
}

func waitsForDead(u api.Unit) bool { return slices.ContainsFunc(u.States, deploy.IsOnDead) }

func deadMachines(names []string) string {
	if len(names) == 1 {
		return "the dead machine " + names[0]
	}
	return "the dead machines " + strings.Join(names, ", ")
}

// releaseError says why a release has failed, with the last lines of the unit that did.
func (w *waiter) releaseError(ctx context.Context, client *api.Client) error {
	r, set := w.release.Release, w.release.Set
	f := cmp.Or(r.Failure, &api.ReleaseFailure{})
	if f.Unit == "" {
		return cli.Failure(api.ExitFailed, "%s: release %d of %s failed: %s", w.verb, r.Number, set, f.Cause)
	}
	exit, where, result := api.ExitFailed, "", ""
	if f.Hostname != "" {
		where = " on " + f.Hostname
	}
	if r.State == api.ReleaseRolledBack {
		exit, result = api.ExitWentBack, "; the previous version was restored, of all units in "+set
	}
	if f.Unplaceable && !f.Update {
		exit = api.ExitUnplaced
	}
	if len(r.Kept) > 0 {
		exit = api.ExitFailed
		result = "; the previous version was restored, except of " + phrase.SomeOf(r.Kept)
	}
	text := fmt.Sprintf("%s %s: release %d failed%s: %s%s", w.verb, f.Unit, r.Number, where, f.Cause, result)
	if !f.Unplaceable {
		text += "; see clusterctl journal " + string(f.Unit)
	}
	if f.Machine != "" && !w.neverRan(f) {
		ctx, cancel := context.WithTimeout(ctx, journalWait)
		defer cancel()
		var journal strings.Builder // without an answer, the error names the command that shows it
		_, _ = api.FailureJournalCall.At(set).At(fmt.Sprint(r.Number)).Copy(ctx, client, api.None{}, &journal)
		if lines := lastLines(runAt(journal.String(), r.Submitted, w.failedAt(f))); len(lines) > 0 {
			text += "\n  | " + strings.Join(lines, "\n  | ")
		}
	}
	if len(r.JobsRun) > 0 {
		text += "\nthe work of jobs that have run is not undone: " + strings.Join(r.JobsRun, ", ")
	}
	return cli.Failure(exit, "%s", text+dataLines(set, r))
}

// neverRan says that the previous version still ran when the new one failed, as when its image is
// missing. The journal then has nothing about the failure.
func (w *waiter) neverRan(f *api.ReleaseFailure) bool {
	return slices.ContainsFunc(w.tried[f.Unit], func(a attempt) bool { return a.Machine == f.Machine && a.notRun == f.Cause })
}

// failedAt is when a unit failed; by its own machine's clock, if that was seen.
func (w *waiter) failedAt(f *api.ReleaseFailure) time.Time {
	for _, a := range w.tried[f.Unit] {
		if a.Machine == f.Machine && f.Update {
			return a.Since
		}
	}
	return f.At
}
