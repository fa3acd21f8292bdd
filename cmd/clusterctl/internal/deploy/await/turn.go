package await

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Ahead describes the releases of a set that have to end before the one with a number begins; with 0,
// before a further one. It is empty if there is none.
func Ahead(set api.Set, number uint64) string {
	ahead := slices.DeleteFunc(slices.Clone(set.Releases), func(r api.Release) bool {
		return !r.UnderWay() || number != 0 && r.Number >= number
	})
	if len(ahead) == 0 {
		return ""
	}
	first := ahead[len(ahead)-1]
	text := fmt.Sprintf("release %d of %s, from %s", first.Number, set.Name, cmp.Or(first.Who, "someone"))
	if first.Why != "" {
		text += fmt.Sprintf(" (%q)", first.Why)
	}
	if len(ahead) > 1 {
		text += fmt.Sprintf(", and %d more", len(ahead)-1)
	}
	return text
}

const interruptAdvice = "to interrupt that, even during a job, add --interrupt"

// followUntil follows a set until ahead, which describes what is waited for, reports the end. goesOn
// says what happens if the command ends before that.
func (w *waiter) followUntil(
	ctx context.Context, client *api.Client, set, goesOn string, ahead func(api.Set) (_ string, over bool),
) error {
	following, stop := context.WithCancel(ctx)
	defer stop()
	updates := followSet(following, client, set)
	awaited := "the releases of " + set
	for {
		select {
		case <-w.over:
			return cli.Failure(api.ExitTimeout, "%s: still waiting after %v for %s; %s", w.verb, w.timeout, awaited, goesOn)
		case u := <-updates:
			if ctx.Err() != nil {
				return cli.Failure(api.ExitCanceled, "%s: interrupted; %s", w.verb, goesOn)
			}
			if u.err != nil {
				return fmt.Errorf("%s: wait for %s: %w; %s", w.verb, awaited, u.err, goesOn)
			}
			now, over := ahead(u.Set)
			if over {
				return nil
			}
			if now != "" && now != awaited {
				awaited = now
				w.p.Note("clusterctl: waiting for %s; %s", awaited, interruptAdvice)
			}
		}
	}
}

// awaitTurn waits until the release has left its set's queue, and reads what it changes then.
func (w *waiter) awaitTurn(ctx context.Context, client *api.Client) error {
	r := w.release
	goesOn := fmt.Sprintf("release %d stays in the queue, and the cluster begins it in its turn", r.Release.Number)
	var ended error
	err := w.followUntil(ctx, client, r.Set, goesOn, func(set api.Set) (string, bool) {
		ended = w.observeSet(set)
		return Ahead(set, r.Release.Number), ended != nil || !r.Release.Waits()
	})
	switch {
	case err != nil || ended != nil:
		return cmp.Or(err, ended)
	case r.Release.NotBegun:
		return w.releaseError(ctx, client)
	}
	var list api.ReleaseUnits
	err = cli.Reconnecting(ctx, func() (heard bool, err error) {
		list, err = api.ReleaseUnitsCall.At(r.Set).At(fmt.Sprint(r.Release.Number)).Do(ctx, client, api.None{})
		return false, err
	})
	if err != nil {
		return fmt.Errorf("%s: release %d of %s has begun; read its units: %w", w.verb, r.Release.Number, r.Set, err)
	}
	w.p.Note("clusterctl: release %d of %s has begun", r.Release.Number, r.Set)
	if list.Replanned != nil {
		r.Changes = list.Replanned.Changes
		r.Removes = list.Replanned.Removes
		w.p.NoteAll(list.Replanned.Notes)
	}
	r.Others = slices.DeleteFunc(r.Others, func(g deploy.Goal) bool { return slices.Contains(r.Changes, g.Name) })
	return nil
}

// noteQueued tells a user who doesn't wait that the release does.
func noteQueued(ctx context.Context, p *cli.Program, client *api.Client, r Release) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	set, _ := api.SetCall.At(r.Set).Do(ctx, client, api.None{}) // only for the name of the other release
	ahead := cmp.Or(Ahead(set, r.Release.Number), "its turn")
	p.Note("clusterctl: note: release %d waits for %s; %s", r.Release.Number, ahead, interruptAdvice)
}

// Releases waits until a set has no release under way, before a change that would cut one off. With
// --no-block it only warns.
func (f *Flags) Releases(ctx context.Context, p *cli.Program, client *api.Client, verb, name string) error {
	set, err := api.SetCall.At(name).Do(ctx, client, api.None{})
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", verb, err)
	case Ahead(set, 0) == "":
		return nil
	case f.NoBlock:
		p.Warn("with --no-block, this does not wait for " + Ahead(set, 0))
		return nil
	}
	w := newWaiter(p, verb, nil, f.Timeout)
	return w.followUntil(ctx, client, name, "nothing was changed", func(set api.Set) (string, bool) {
		ahead := Ahead(set, 0)
		return ahead, ahead == ""
	})
}

// AddInterruptFlag adds --interrupt.
func AddInterruptFlag(cmd *cobra.Command) *bool {
	return cmd.Flags().Bool("interrupt", false, "don't wait for the application's releases, even if that ends a running job")
}

// noteSparedJobs says once why a failed release has not ended.
func (w *waiter) noteSparedJobs() {
	if w.saidSpared || !w.releasing() {
		return
	}
	r := w.release.Release
	running := slices.DeleteFunc(w.openNames(), func(job unit.Name) bool {
		return !slices.Contains(r.JobsRun, string(job))
	})
	if len(running) == 0 {
		return
	}
	w.saidSpared = true
	w.live.Clear()
	w.p.Note("clusterctl: note: release %d has failed, and lets %s finish; to end a running job: clusterctl rollback --set %s --interrupt",
		r.Number, phrase.SomeOf(running), phrase.ShellWord(w.release.Set))
}
