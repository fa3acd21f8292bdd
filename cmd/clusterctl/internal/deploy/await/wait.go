package await

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Flags are those of every verb that waits.
type Flags struct {
	NoBlock bool
	Timeout time.Duration
}

// AddFlags adds --no-block and --timeout.
func AddFlags(cmd *cobra.Command) *Flags {
	w := &Flags{}
	cmd.Flags().BoolVar(&w.NoBlock, "no-block", false, "don't wait for the result")
	cmd.Flags().DurationVar(&w.Timeout, "timeout", 0, "how long to wait for the result, such as 30s; 0: no limit")
	return w
}

// Check refuses a negative timeout. Nil flags pass.
func (w *Flags) Check(verb string) error {
	if w != nil && w.Timeout < 0 {
		return cli.UsageError("%s: --timeout %v is negative; give a time such as 30s, or 0 for no limit", verb, w.Timeout)
	}
	return nil
}

// Checked makes a command's RunE that calls [Flags.Check] before run.
func (w *Flags) Checked(verb string, run func(*cobra.Command, []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		if err := w.Check(verb); err != nil {
			return err
		}
		return run(cmd, args)
	}
}

// Wait waits for the goals, or with --no-block says that each was triggered.
func (w *Flags) Wait(ctx context.Context, p *cli.Program, client *api.Client, verb string, goals ...deploy.Goal) error {
	if !w.NoBlock && len(goals) > 0 {
		return Wait(ctx, p, client, verb, goals, w.Timeout)
	}
	for _, g := range goals {
		fmt.Fprintf(p.Stdout, "Triggered unit %s %s\n", g.Name, g.Command())
	}
	return nil
}

const (
	NoticeAfter  = time.Second     // silence before the user is told what is waited for
	unsureFor    = 3 * time.Second // how long an answer to an older change is doubted
	journalsMax  = 3               // failed units whose journal is shown
	journalLines = 8
	journalRead  = 50  // lines read to find those
	journalOfRun = 200 // lines read to find one run among later ones
	journalWait  = 3 * time.Second
)

// waiter follows units until all goals are done.
type waiter struct {
	p       *cli.Program
	verb    string // the command's
	goals   []deploy.Goal
	open    map[unit.Name]int // goals not yet done, by unit: index in goals
	last    map[unit.Name]deploy.Outcome
	errs    []error // by goal
	notices *Notices
	since   map[unit.Name]time.Time // of unsure outcomes
	runs    map[unit.Name]time.Time // when a started unit will have run for long enough
	refused map[unit.Name][]string  // machines that refused a unit, with the reasons
	live    *output.Live
	redraw  *time.Timer
	began   map[unit.Name]time.Time // when a unit's turn came
	pulls   map[unit.Name]string    // see pullOf
	tried   map[unit.Name][]attempt // of a new version that has not settled yet
	backs   map[string]*rollback    // by the reason
	timeout time.Duration
	over    <-chan time.Time // when that has passed; nil: there is no limit

	unknown   map[unit.Name]string // see noteUnknown
	backedUp  map[unit.Name]bool   // see noteBackedUp; true while the unit is held
	stalls    stalls
	hasWaited bool // for NoticeAfter at least

	watches     Watches
	release     *Release // nil: the goals belong to none
	sets        <-chan setUpdate
	servesSince time.Time // since when all units have only had to settle; zero: that is not so
	saidServing bool
	saidSpared  bool
	canRollBack bool // the set has a good release
}

// Update is what the watch saw: a unit, or the watch's end.
type Update struct {
	Unit api.Unit
	Err  error
}

func newWaiter(p *cli.Program, verb string, goals []deploy.Goal, timeout time.Duration) *waiter {
	w := &waiter{p: p, verb: verb, goals: goals, open: map[unit.Name]int{}, last: map[unit.Name]deploy.Outcome{},
		errs: make([]error, len(goals)), since: map[unit.Name]time.Time{}, refused: map[unit.Name][]string{}, runs: map[unit.Name]time.Time{},
		live: p.Live(), began: map[unit.Name]time.Time{}, tried: map[unit.Name][]attempt{}, backs: map[string]*rollback{}}
	w.backedUp, w.pulls = map[unit.Name]bool{}, map[unit.Name]string{}
	w.unknown = map[unit.Name]string{}
	w.notices = NewNotices(p)
	w.redraw = time.NewTimer(output.RedrawEvery)
	if w.timeout = timeout; timeout > 0 {
		w.over = time.After(timeout)
	}
	for i, g := range goals {
		w.open[g.Name] = i
	}
	return w
}

// Wait returns once all goals are done, or the time is over, or ctx ends.
func Wait(ctx context.Context, p *cli.Program, client *api.Client, verb string, goals []deploy.Goal, timeout time.Duration) error {
	return Watches{}.Wait(ctx, p, client, verb, goals, timeout)
}

// watch follows the open goals until they are done, or until their release has ended.
func (w *waiter) watch(ctx context.Context, client *api.Client) error {
	defer w.live.Clear()
	if len(w.open) == 0 {
		return w.loop(ctx, client, nil)
	}
	updates, stop := Follow(ctx, client, w.openNames())
	defer stop()
	return w.loop(ctx, client, updates)
}

// result is the errors of all goals.
func (w *waiter) result(ctx context.Context, client *api.Client) error {
	ctx, cancel := context.WithTimeout(ctx, journalWait)
	defer cancel()
	w.showJournals(ctx, client)
	w.explainUnplaced(ctx, client)
	return errors.Join(append(w.rollbackErrors(ctx, client), w.errs...)...)
}

// showJournals adds to the first units that failed on a machine what they
// printed last: most often that names the cause.
func (w *waiter) showJournals(ctx context.Context, client *api.Client) {
	shown := 0
	for i, g := range w.goals {
		machine := w.last[g.Name].Machine
		if w.errs[i] == nil || machine == "" || shown == journalsMax {
			continue
		}
		shown++
		var lines []string
		if at := w.last[g.Name].At; !at.IsZero() {
			lines = journalOf(ctx, client, g.Name, machine, time.Time{}, at, false)
		}
		var text strings.Builder // without an answer, the error names the command that shows the journal
		if len(lines) == 0 && client.Journal(ctx, g.Name, machine, api.JournalOptions{Lines: journalRead, Output: "cat"}, &text) == nil {
			lines = lastLines(text.String())
		}
		if len(lines) > 0 {
			w.errs[i] = fmt.Errorf("%w\n  | %s", w.errs[i], strings.Join(lines, "\n  | "))
		}
	}
}

// lastLines returns the last lines of a journal, without the systemd lines that would
// crowd out the program's own. Those are: the whole command, quoted for its escape
// sequences each time systemd reads the file; each process killed after the main one has
// ended; and the notes that systemd restarts the unit or gives up.
func lastLines(journal string) []string {
	lines := strings.Split(strings.TrimSpace(journal), "\n")
	gaveUp := false // the lines that follow repeat those of the last try
	lines = slices.DeleteFunc(lines, func(line string) bool {
		if gaveUp && (strings.Contains(line, ": Failed with result '") || strings.HasPrefix(line, "Failed to start ")) {
			return true
		}
		gaveUp = strings.HasSuffix(line, ": Start request repeated too quickly.")
		return gaveUp || line == "" || strings.Contains(line, ": Ignoring unknown escape sequences: ") ||
			strings.Contains(line, ": Scheduled restart job, restart counter is at ") ||
			strings.Contains(line, ": Killing process ") && strings.HasSuffix(line, " with signal SIGKILL.")
	})
	return lines[max(0, len(lines)-journalLines):]
}

// Follow watches units until stop is called, which closes updates.
func Follow(ctx context.Context, client *api.Client, names []unit.Name) (_ <-chan Update, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	updates := make(chan Update)
	go sendUpdates(ctx, client, names, updates)
	return updates, func() {
		cancel()
		for range updates { // until the goroutine is gone
		}
	}
}

// sendUpdates sends what a watch yields, and begins it again when the connection
// is lost, for a while.
func sendUpdates(ctx context.Context, client *api.Client, names []unit.Name, updates chan<- Update) {
	defer close(updates)
	err := cli.Reconnecting(ctx, func() (heard bool, err error) {
		for u, err := range client.Watch(ctx, names...) {
			if err != nil {
				return heard, err
			}
			heard = true
			select {
			case updates <- Update{Unit: u}:
			case <-ctx.Done():
				return heard, ctx.Err()
			}
		}
		return heard, nil // a watch never ends without an error
	})
	select {
	case updates <- Update{Err: err}:
	case <-ctx.Done():
	}
}

func (w *waiter) loop(ctx context.Context, client *api.Client, updates <-chan Update) error {
	tick := time.NewTicker(NoticeAfter)
	defer tick.Stop()
	var settled <-chan time.Time
	for w.releasing() || w.sets == nil && len(w.open) > 0 {
		if settled == nil && len(w.runs) > 0 {
			first := slices.MinFunc(slices.Collect(maps.Values(w.runs)), time.Time.Compare)
			settled = time.After(max(time.Until(first), confirmEvery))
		}
		select {
		case now := <-settled:
			settled = nil
			w.confirmRunning(now)
		case u, ok := <-updates:
			switch {
			case ctx.Err() != nil:
				return w.interrupted()
			case !ok:
				return cli.Failure(api.ExitNoAnswer, "%s: the connection was lost; the cluster continues the operation; try again", w.verb)
			case u.Err != nil:
				return fmt.Errorf("%s: wait for the result: %w", w.verb, u.Err)
			}
			w.observe(u.Unit, time.Now())
			w.noteServing(time.Now())
		case u := <-w.sets:
			if ctx.Err() != nil {
				return w.interrupted()
			}
			if u.err != nil {
				return fmt.Errorf("%s: wait for the result: %w", w.verb, u.err)
			}
			if err := w.observeSet(u.Set); err != nil {
				return err
			}
		case now := <-tick.C:
			if err := w.heldError(ctx, client); err != nil {
				return err
			}
			if err := w.checkPrimaries(ctx, client, now); err != nil {
				return err
			}
			w.acceptUnsure(now)
			w.noteServing(now)
			w.noteSparedJobs()
			w.notice(now)
		case now := <-w.redraw.C:
			w.show(now)
			w.redraw.Reset(output.RedrawEvery)
		case <-w.over:
			return w.timedOut()
		case <-ctx.Done():
			return w.interrupted()
		}
	}
	return nil
}

// observe judges a unit again.
func (w *waiter) observe(u api.Unit, now time.Time) {
	i, open := w.open[u.Name]
	if !open {
		return
	}
	g := &w.goals[i]
	if !g.Admit(u) {
		w.last[u.Name] = deploy.Outcome{Waiting: "its turn in the release", Queued: true}
		return
	}
	g.Seen = g.Seen || u.Known && u.Generation >= g.Generation
	if g.Verb == deploy.VerbStart || g.Verb == deploy.VerbLoad {
		w.noteRefused(u)
	}
	w.noteTried(u)
	w.noteUnknown(u)
	w.noteBackedUp(*g, u)
	w.stalls.note(*g, u)
	if r := u.Rollout; r != nil && r.Failed != "" && r.Generation >= g.Generation && g.Back == nil {
		g.Back = r
	}
	o := w.watches.judge(*g, u, g.Evaluate(u), now)
	if w.releasing() && u.Release != nil && u.Release.Syncing {
		o = deploy.Outcome{Waiting: "its work is being copied to the standbys; see clusterctl volume list"}
	}
	if !o.Queued && w.began[u.Name].IsZero() {
		w.began[u.Name] = now
	}
	w.last[u.Name], w.pulls[u.Name] = o, pullOf(u)
	if o.Unsure {
		delete(w.runs, u.Name)
		if w.since[u.Name].IsZero() {
			w.since[u.Name] = now
		}
		return
	}
	delete(w.since, u.Name)
	if o.Done && o.Err == nil && (g.Verb == deploy.VerbStart || g.Verb == deploy.VerbRestart) && deploy.ActiveState(u) == "active" {
		earlier, seen := w.runs[u.Name]
		sure := w.watches.until(u.Name, survivedAt(u, now, seen))
		if seen && earlier.Before(sure) {
			sure = earlier
		}
		if now.Before(sure) {
			w.runs[u.Name] = sure
			o.Waiting = "active, and still watched"
			w.last[u.Name] = o
			return
		}
	}
	if o.Done {
		w.finish(i, o)
	}
	delete(w.runs, u.Name)
}

// confirmRunning counts programs as running once they have run for a moment.
func (w *waiter) confirmRunning(now time.Time) {
	for _, g := range w.goals { // in their order
		if sure, runs := w.runs[g.Name]; runs && !now.Before(sure) {
			delete(w.runs, g.Name)
			w.finish(w.open[g.Name], w.last[g.Name])
		}
	}
}

// noteRefused notes why a unit goes to a different machine than it was first
// placed on. Its assignment keeps the first refusal; others show
// only for a moment.
func (w *waiter) noteRefused(u api.Unit) {
	note := func(s *api.UnitState) {
		text := s.Called() + " " + deploy.Refusal(s)
		if deploy.Refusal(s) != "" && !slices.Contains(w.refused[u.Name], text) {
			w.refused[u.Name] = append(w.refused[u.Name], text)
		}
	}
	for i := range u.States {
		s := &u.States[i]
		if r := s.FirstRefusal; r != nil && s.Generation >= w.goals[w.open[u.Name]].Generation {
			note(new(r.AsState()))
		}
		note(s)
	}
}

// acceptUnsure accepts answers to older changes when no newer answer has followed.
func (w *waiter) acceptUnsure(now time.Time) {
	for name, since := range w.since {
		if now.Sub(since) >= unsureFor {
			delete(w.since, name)
			w.finish(w.open[name], w.last[name])
		}
	}
}

func (w *waiter) finish(i int, o deploy.Outcome) {
	g := w.goals[i]
	if w.releasing() && (o.Err != nil || o.Back) {
		if o.Err == nil {
			o.Waiting = "back at the previous version"
		}
		w.last[g.Name] = deploy.Outcome{Waiting: cmp.Or(o.Waiting, "it has failed")}
		return
	}
	w.last[g.Name] = o
	delete(w.open, g.Name)
	delete(w.runs, g.Name) // a release can end while the start is still being confirmed
	w.live.Clear()
	w.redraw.Reset(afterResult)
	if o.Back {
		b := w.backs[g.Back.Failed]
		if b == nil {
			b = &rollback{}
			w.backs[g.Back.Failed] = b
		}
		b.goals, b.errs = append(b.goals, g), append(b.errs, o.Err)
		return
	}
	w.errs[i] = unitError(g.Name, o)
	if refused := w.refused[g.Name]; o.Err == nil && len(refused) > 0 {
		w.p.Note("clusterctl: note: %s is not where it was placed first: %s", g.Name, strings.Join(refused[:min(len(refused), phrase.NamesMax)], ", "))
	}
	if o.Err == nil && o.Line != "" {
		fmt.Fprintln(w.p.Stdout, o.Line)
	}
}

// unitError returns the error of an outcome, with its facts for the report.
func unitError(name unit.Name, o deploy.Outcome) error {
	if o.Err == nil {
		return nil
	}
	failure := unitreport.Failure{Unit: name, Machine: o.Hostname, Reason: cmp.Or(o.Cause, o.Err.Error())}
	return &unitreport.UnitError{Failure: failure, RolledBack: o.Undone, Err: o.Err}
}

// openNames are the units of the open goals, in their order.
func (w *waiter) openNames() (names []unit.Name) {
	for _, g := range w.goals {
		if _, open := w.open[g.Name]; open {
			names = append(names, g.Name)
		}
	}
	return names
}

// awaited returns what the open goals wait for: those whose turn has come, and the others. A release
// stands for the units that wait for their turn in it.
func (w *waiter) awaited() (active, queued []Awaited) {
	for _, name := range w.openNames() {
		a := Awaited{Subject: string(name), State: w.stateOf(name)}
		if w.pulls[name] != "" { // its text names each layer
			a.Stage = "pull"
		}
		if w.last[name].Queued {
			queued = append(queued, a)
		} else {
			active = append(active, a)
		}
	}
	if !w.releasing() {
		return active, queued
	}
	if r := w.release.Release; len(active) == 0 || r.State == api.ReleaseRollingBack {
		return []Awaited{{Subject: fmt.Sprintf("release %d of %s", r.Number, w.release.Set), State: string(r.State)}}, nil
	}
	return active, nil
}

// stateOf says what an open goal waits for.
func (w *waiter) stateOf(name unit.Name) string {
	return cmp.Or(w.stalls.causes[name], w.last[name].Waiting, "no answer yet")
}

// waiting says what the first open goals wait for. Those whose turn has come are first.
func (w *waiter) waiting() string {
	return output.Described(slices.Concat(w.awaited()), phrase.NamesMax, Awaited.String)
}

// notice tells the user what is waited for, whenever that changes.
func (w *waiter) notice(now time.Time) {
	if len(w.open) == 0 && !w.releasing() {
		return
	}
	w.hasWaited = true
	if w.live.Terminal() {
		return
	}
	active, queued := w.awaited()
	if len(active) == 0 {
		active = queued
	}
	w.notices.Print(now, active...)
}

func (w *waiter) timedOut() error {
	return cli.Failure(api.ExitTimeout, "%s: not done after %s; last seen: %s\nthe cluster continues the operation; see clusterctl list-units", w.verb, w.timeout, w.waiting())
}

func (w *waiter) interrupted() error {
	return cli.Failure(api.ExitCanceled, "%s: interrupted; the cluster continues with %s%s",
		w.verb, w.waiting(), w.cancelAdvice())
}

// cancelAdvice is empty if there is no release that a rollback would cancel.
func (w *waiter) cancelAdvice() string {
	if !w.canRollBack || w.release.Release.State != api.ReleaseInProgress || w.release.Release.BackTo != 0 {
		return ""
	}
	return "; to cancel the release: clusterctl rollback --set " + phrase.ShellWord(w.release.Set)
}
