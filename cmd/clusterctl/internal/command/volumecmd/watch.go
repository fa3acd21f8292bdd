package volumecmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// defaultTimeout is how long units may take to stop, and to start again.
const defaultTimeout = 5 * time.Minute

// watcher follows an operation, which the cluster finishes or undoes with or without it.
type watcher struct {
	p      *cli.Program
	client *api.Client
	verb   string
	wait   *await.Flags
	dryRun bool // run only prints the plan

	archive io.Reader                                 // of an import
	report  func(volumecalls.Part)                    // prints the result for a part
	release func(context.Context, api.Released) error // waits for the release of a rollback

	now      volumecalls.Operation
	noted    []string
	progress progressLog
}

// run begins an operation, and returns its result.
func (w *watcher) run(ctx context.Context, request volumecalls.OperationRequest) error {
	if w.dryRun {
		return w.plan(ctx, request)
	}
	if err := w.begin(ctx, request); err != nil {
		return err
	}
	return w.watch(ctx)
}

func (w *watcher) begin(ctx context.Context, request volumecalls.OperationRequest) (err error) {
	request.Timeout = cmp.Or(w.wait.Timeout, request.Timeout)
	w.now, err = rpc.Do(ctx, w.client, rpc.At(volumecalls.BeginOperationCall,
		registry.OperationIDPrefix+strings.ToLower(rand.Text()[:10])), request)
	switch {
	case err == nil:
		w.p.Report.Set(operationResult{Operation: w.now.ID})
		return nil
	case ctx.Err() != nil, api.ExitCode(err) == api.ExitNoAnswer:
		return fmt.Errorf("%s: %w; to see whether it has begun: clusterctl volume operations", w.verb, err)
	}
	return fmt.Errorf("%s: %w", w.verb, err)
}

// watch returns the result of the operation that has begun.
func (w *watcher) watch(ctx context.Context) error {
	switch err := w.follow(ctx); {
	case err == nil || ctx.Err() == nil:
		return err
	case w.archive != nil:
		return cli.Failure(api.ExitCanceled, "%s: interrupted; the volume has either its old content or the whole archive, and the cluster starts its units again", w.verb)
	}
	return cli.Failure(api.ExitCanceled, "%s: interrupted, but the cluster goes on; to undo it: clusterctl volume cancel %s", w.verb, w.now.Parts[0].Volumes[0])
}

func (w *watcher) follow(ctx context.Context) error {
	var unsent, released error
	if err := w.awaitStop(ctx); err != nil {
		return err
	}
	if w.archive != nil && w.now.Phase == volumecalls.PhaseAct {
		unsent = api.SendArchive(ctx, w.client, rpc.Public(rpc.At(volumecalls.FeedCall, w.now.ID)), api.None{}, w.archive)
	}
	if err := w.until(ctx, func(o volumecalls.Operation) bool { return o.Launched || o.Released != nil }); err != nil {
		return err
	}
	for _, part := range w.now.Parts {
		if w.now.Failure == "" {
			w.report(part)
		}
	}
	if w.now.Released != nil {
		released = w.release(ctx, *w.now.Released)
		if w.wait.NoBlock || api.ExitCode(released) == api.ExitTimeout {
			return released
		}
	}
	err := w.finish(ctx)
	switch {
	case w.now.Phase == volumecalls.PhaseDone && w.now.Waits != "":
		return errors.Join(cli.Failure(api.ExitFailed, "%s: the old copy is still there, and the cluster keeps trying to delete it: %s", w.verb, w.now.Waits), err)
	case w.now.Failure == "":
		return errors.Join(released, err)
	case errors.Is(unsent, api.ErrReadArchive): // the cluster only knows that it ended early
		return errors.Join(fmt.Errorf("%s: %w", w.verb, unsent), err)
	}
	return errors.Join(cmp.Or(released, cli.Failure(w.now.Exit, "%s: %s", w.verb, w.now.Failure)), err)
}

func (w *watcher) awaitStop(ctx context.Context) error {
	var stopped strings.Builder
	for _, name := range w.now.Stops { // now, before they move
		if u, err := w.client.Unit(ctx, name); err == nil && len(u.States) == 1 && !slices.Contains(w.now.Waiting, name) {
			fmt.Fprintf(&stopped, "Unit %s stopped on %s\n", name, u.States[0].Called())
		}
	}
	err := w.until(ctx, func(o volumecalls.Operation) bool {
		return o.Phase != volumecalls.PhasePrepare && o.Phase != volumecalls.PhaseStop
	})
	if err == nil && w.now.Failure == "" {
		reportStops(w.p, w.now.Stops)
		fmt.Fprint(w.p.Stdout, stopped.String())
	}
	return err
}

// finish waits for the units that the operation starts again, and for its end.
func (w *watcher) finish(ctx context.Context) error {
	if err := w.until(ctx, func(o volumecalls.Operation) bool { return o.Launched }); err != nil {
		return err
	}
	var goals []deploy.Goal
	for _, name := range slices.Sorted(maps.Keys(w.now.Started)) {
		goals = append(goals, deploy.Goal{Verb: deploy.VerbStart, Name: name, Generation: w.now.Started[name]})
	}
	if err := w.wait.Wait(ctx, w.p, w.client, "start", goals...); err != nil {
		return err
	}
	return w.until(ctx, volumecalls.Operation.Ended)
}

// until shows an operation's progress until it has reached a state, or its end.
func (w *watcher) until(ctx context.Context, reached func(volumecalls.Operation) bool) error {
	line := w.p.Live()
	defer line.Clear()
	err := cli.Reconnecting(ctx, func() (heard bool, err error) {
		for unchanged := false; ; heard = true {
			line.Clear()
			if w.note(unchanged); reached(w.now) || w.now.Ended() {
				return heard, nil
			}
			w.showProgress(line)
			next, err := rpc.Do(ctx, w.client, rpc.With(rpc.At(volumecalls.GetOperationCall, w.now.ID), "revision",
				strconv.FormatInt(w.now.Revision, 10)), api.None{})
			if err != nil {
				return heard, err
			}
			unchanged, w.now = next.Revision == w.now.Revision, next
		}
	})
	if err != nil {
		return fmt.Errorf("%s: %w; the cluster goes on; see clusterctl volume operations", w.verb, err)
	}
	return nil
}

// showProgress is about the last part that has begun. Without a terminal, only downloads are shown.
func (w *watcher) showProgress(line *output.Live) {
	for _, part := range slices.Backward(w.now.Parts) {
		if part.Done || part.Bytes == 0 {
			continue
		}
		line.Show(describeProgress(part))
		downloads := len(part.Backups) > 0 && part.Bytes < part.Of
		if downloads && !line.Terminal() {
			w.progress.print(w.p, describeProgress(part))
		}
		return
	}
}

func describeProgress(part volumecalls.Part) string {
	return fmt.Sprintf("%s: %s of %s", strings.Join(part.Volumes, ", "), phrase.Size(uint64(part.Bytes)), phrase.Size(uint64(max(part.Of, part.Bytes))))
}

// note prints each warning once, and what holds the operation up if that has lasted a while.
func (w *watcher) note(lasts bool) {
	for _, text := range w.now.Notes {
		if !slices.Contains(w.noted, text) {
			w.noted = append(w.noted, text)
			w.p.WarnAlways(text)
		}
	}
	text := w.now.Waits
	if text == "" || slices.Contains(w.noted, text) {
		return
	}
	switch volume := w.now.Parts[0].Volumes[0]; {
	case !lasts:
		return
	case w.now.Phase == volumecalls.PhaseUndo:
		w.p.Note("clusterctl: note: waiting to undo it: %s; to leave the data as it is: clusterctl volume cancel %s --force", text, volume)
	default:
		w.p.Note("clusterctl: note: waiting: %s; to give up: clusterctl volume cancel %s", text, volume)
	}
	w.noted = append(w.noted, text)
}
