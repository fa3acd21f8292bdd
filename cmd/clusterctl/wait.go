package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// waitFlags are those of every verb that waits.
type waitFlags struct {
	noBlock bool
	timeout time.Duration
}

func addWaitFlags(cmd *cobra.Command) *waitFlags {
	w := &waitFlags{}
	cmd.Flags().BoolVar(&w.noBlock, "no-block", false, "don't wait for the result")
	cmd.Flags().DurationVar(&w.timeout, "timeout", 0, "how long to wait for the result, such as 30s; 0: no limit")
	return w
}

func (w *waitFlags) check(verb string) error {
	if w != nil && w.timeout < 0 {
		return usageError("%s: --timeout %v is negative; give a time such as 30s, or 0 for no limit", verb, w.timeout)
	}
	return nil
}

const (
	noticeAfter   = time.Second            // silence before the user is told what is waited for
	believeAfter  = 3 * time.Second        // how long an answer to an older change is doubted
	diesAtOnce    = 150 * time.Millisecond // how long a program has to run; systemd calls it running before it has even begun
	reconnectFor  = 30 * time.Second       // how long a lost connection is tried again
	reconnectEach = 500 * time.Millisecond
	noticesMax    = 3 // units named in one notice
	journalsMax   = 3 // failed units whose journal is shown
	journalLines  = 8
	journalRead   = 50  // lines read to find those
	journalOfRun  = 200 // lines read to find one run among later ones
	journalWait   = 3 * time.Second
)

// waiter follows units until all goals are done.
type waiter struct {
	p       *program
	verb    string // the command's
	goals   []goal
	open    map[unit.Name]int // goals not yet done, by unit: index in goals
	last    map[unit.Name]outcome
	errs    []error                 // by goal
	noticed string                  // the last notice
	since   map[unit.Name]time.Time // of unsure outcomes
	runs    map[unit.Name]time.Time // since when a started unit has been seen running
	refused map[unit.Name][]string  // machines that refused a unit, with the reasons
	live    *live
	stood   map[unit.Name]time.Time // since when a unit has been waiting for the same thing
	tried   map[unit.Name][]attempt // of a new version that has not settled yet
	backs   map[string]*takenBack   // by the reason
}

// update is what the watch saw: a unit, or the watch's end.
type update struct {
	unit api.Unit
	err  error
}

func (p *program) newWaiter(verb string, goals []goal) *waiter {
	w := &waiter{p: p, verb: verb, goals: goals, open: map[unit.Name]int{}, last: map[unit.Name]outcome{},
		errs: make([]error, len(goals)), since: map[unit.Name]time.Time{}, refused: map[unit.Name][]string{}, runs: map[unit.Name]time.Time{},
		live: p.live(), stood: map[unit.Name]time.Time{}, tried: map[unit.Name][]attempt{}, backs: map[string]*takenBack{}}
	for i, g := range goals {
		w.open[g.name] = i
	}
	return w
}

// wait returns once all goals are done, or the time is over, or ctx ends.
func (p *program) wait(ctx context.Context, client *api.Client, verb string, goals []goal, timeout time.Duration) error {
	w := p.newWaiter(verb, goals)
	names := make([]unit.Name, len(goals))
	for i, g := range goals {
		names[i] = g.name
	}
	watching, stop := context.WithCancel(ctx)
	updates := make(chan update)
	go func() {
		defer close(updates)
		follow(watching, client, names, updates)
	}()
	err := w.loop(ctx, updates, timeout)
	w.live.clear()
	stop()
	for range updates { // until the goroutine is gone
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, journalWait)
	defer cancel()
	w.showJournals(ctx, client)
	return errors.Join(append(w.sayTakenBack(ctx, client), w.errs...)...)
}

// showJournals adds to the first units that failed on a machine what they
// printed last: most often that names the cause.
func (w *waiter) showJournals(ctx context.Context, client *api.Client) {
	shown := 0
	for i, g := range w.goals {
		machine := w.last[g.name].machine
		if w.errs[i] == nil || machine == "" || shown == journalsMax {
			continue
		}
		shown++
		var text strings.Builder
		if at := w.last[g.name].at; !at.IsZero() {
			if lines := journalOf(ctx, client, g.name, machine, at); len(lines) > 0 {
				w.errs[i] = fmt.Errorf("%w\n  | %s", w.errs[i], strings.Join(lines, "\n  | "))
				continue
			}
		}
		if client.Journal(ctx, g.name, machine, api.JournalOptions{Lines: journalRead, Output: "cat"}, &text) != nil {
			continue // the error names the command that shows it
		}
		if lines := lastWords(text.String()); len(lines) > 0 {
			w.errs[i] = fmt.Errorf("%w\n  | %s", w.errs[i], strings.Join(lines, "\n  | "))
		}
	}
}

// lastWords returns the last lines of a journal, without the systemd lines that would
// crowd out the program's own. Those are: the whole command, quoted for its escape
// sequences each time systemd reads the file; each process killed after the main one has
// ended; and the notes that systemd restarts the unit or gives up.
func lastWords(journal string) []string {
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

// follow sends what a watch yields, and begins it again when the connection
// is lost, for a while.
func follow(ctx context.Context, client *api.Client, names []unit.Name, updates chan<- update) {
	err := reconnecting(ctx, func() (heard bool, err error) {
		for u, err := range client.Watch(ctx, names...) {
			if err != nil {
				return heard, err
			}
			heard = true
			select {
			case updates <- update{unit: u}:
			case <-ctx.Done():
				return heard, ctx.Err()
			}
		}
		return heard, nil // a watch never ends without an error
	})
	select {
	case updates <- update{err: err}:
	case <-ctx.Done():
	}
}

// reconnecting watches again when the connection is lost, until nothing was heard for a
// while, and returns the error that ended it.
func reconnecting(ctx context.Context, watch func() (heard bool, err error)) error {
	lost := time.Now()
	for {
		heard, err := watch()
		if heard {
			lost = time.Now()
		}
		if ctx.Err() != nil || api.ExitCode(err) != api.ExitNoAnswer || time.Since(lost) > reconnectFor {
			return err
		}
		pause(ctx, reconnectEach)
	}
}

// pause waits for some time, or until ctx ends.
func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

func (w *waiter) loop(ctx context.Context, updates <-chan update, timeout time.Duration) error {
	var over <-chan time.Time
	if timeout > 0 {
		timer := time.NewTimer(timeout)
		defer timer.Stop()
		over = timer.C
	}
	tick := time.NewTicker(noticeAfter)
	defer tick.Stop()
	for len(w.open) > 0 {
		var settled <-chan time.Time
		if len(w.runs) > 0 {
			settled = time.After(diesAtOnce / 3)
		}
		select {
		case now := <-settled:
			w.trust(now)
		case u, ok := <-updates:
			switch {
			case ctx.Err() != nil:
				return w.interrupted()
			case !ok:
				return failure(api.ExitNoAnswer, "%s: the connection broke; the cluster continues; try again", w.verb)
			case u.err != nil:
				return fmt.Errorf("%s: wait for the result: %w", w.verb, u.err)
			}
			w.see(u.unit, time.Now())
			if w.noticed != "" {
				w.show(time.Now())
			}
		case now := <-tick.C:
			w.believe(now)
			w.notice()
			w.show(now)
		case <-over:
			return w.timedOut(timeout)
		case <-ctx.Done():
			return w.interrupted()
		}
	}
	return nil
}

// see judges a unit again.
func (w *waiter) see(u api.Unit, now time.Time) {
	i, open := w.open[u.Name]
	if !open {
		return
	}
	g := &w.goals[i]
	g.seen = g.seen || u.Known && u.Generation >= g.generation
	if g.verb == "start" || g.verb == "load" {
		w.seeRefused(u)
	}
	w.noteTried(u)
	if r := u.Rollout; r != nil && r.Failed != "" && r.Generation >= g.generation && g.back == nil {
		g.back = r
	}
	o := g.judge(u)
	if o.waiting != w.last[u.Name].waiting || w.stood[u.Name].IsZero() {
		w.stood[u.Name] = now
	}
	w.last[u.Name] = o
	if o.unsure {
		delete(w.runs, u.Name)
		if w.since[u.Name].IsZero() {
			w.since[u.Name] = now
		}
		return
	}
	delete(w.since, u.Name)
	begun, seen := w.runs[u.Name]
	switch {
	case o.done && o.err == nil && (g.verb == "start" || g.verb == "restart") && activeState(u) == "active" && (!seen || now.Sub(begun) < diesAtOnce):
		if !seen {
			w.runs[u.Name] = now
		}
		return
	case o.done:
		w.finish(i, o)
	}
	delete(w.runs, u.Name)
}

// trust counts programs as running once they have run for a moment.
func (w *waiter) trust(now time.Time) {
	for _, g := range w.goals { // in their order
		if begun, runs := w.runs[g.name]; runs && now.Sub(begun) >= diesAtOnce {
			delete(w.runs, g.name)
			w.finish(w.open[g.name], w.last[g.name])
		}
	}
}

// seeRefused notes why a unit goes to a different machine than it was first
// placed on: once it is there, nothing shows that any more.
func (w *waiter) seeRefused(u api.Unit) {
	for i := range u.States {
		s := &u.States[i]
		text := place(s, false) + " " + refusal(s)
		if refusal(s) != "" && !slices.Contains(w.refused[u.Name], text) {
			w.refused[u.Name] = append(w.refused[u.Name], text)
		}
	}
}

// believe accepts answers to older changes when no newer answer has followed.
func (w *waiter) believe(now time.Time) {
	for name, since := range w.since {
		if now.Sub(since) >= believeAfter {
			delete(w.since, name)
			w.finish(w.open[name], w.last[name])
		}
	}
}

func (w *waiter) finish(i int, o outcome) {
	g := w.goals[i]
	delete(w.open, g.name)
	w.live.clear()
	if o.back {
		b := w.backs[g.back.Failed]
		if b == nil {
			b = &takenBack{}
			w.backs[g.back.Failed] = b
		}
		b.goals, b.errs = append(b.goals, g), append(b.errs, o.err)
		return
	}
	w.errs[i] = o.err
	if refused := w.refused[g.name]; o.err == nil && len(refused) > 0 {
		w.p.note("clusterctl: note: %s is not where it was placed first: %s", g.name, strings.Join(refused[:min(len(refused), noticesMax)], ", "))
	}
	if o.err == nil && o.line != "" {
		fmt.Fprintln(w.p.stdout, o.line)
	}
}

// waiting says what the first open goals wait for.
func (w *waiter) waiting() string {
	text, named := "", 0
	for _, g := range w.goals {
		if _, open := w.open[g.name]; !open {
			continue
		}
		if named == noticesMax {
			return text + fmt.Sprintf(", and %d more", len(w.open)-named)
		}
		if named > 0 {
			text += ", "
		}
		what := w.last[g.name].waiting
		if what == "" {
			what = "no answer yet"
		}
		text += fmt.Sprintf("%s (%s)", g.name, what)
		named++
	}
	return text
}

// notice tells the user what is waited for, whenever that changes.
func (w *waiter) notice() {
	if len(w.open) == 0 {
		return
	}
	if text := w.waiting(); text != w.noticed {
		if w.noticed = text; !w.live.terminal() {
			w.p.note("waiting for %s", text)
		}
	}
}

// show prints a line on the terminal for each unit that isn't done. Units that wait for
// others come last.
func (w *waiter) show(now time.Time) {
	if !w.live.terminal() {
		return
	}
	var lines, queued []string
	for _, g := range w.goals {
		if _, open := w.open[g.name]; !open {
			continue
		}
		o := w.last[g.name]
		line := fmt.Sprintf("%s: %s", g.name, cmp.Or(o.waiting, "no answer yet"))
		if since := w.stood[g.name]; !since.IsZero() {
			line = fmt.Sprintf("%s (%ds)", line, int(now.Sub(since).Seconds()))
		}
		if o.queued {
			queued = append(queued, line)
		} else {
			lines = append(lines, line)
		}
	}
	w.live.show(append(lines, queued...)...)
}

func (w *waiter) timedOut(timeout time.Duration) error {
	return failure(api.ExitTimeout, "%s: not done after %s; last seen: %s\nthe cluster continues; see clusterctl list-units", w.verb, timeout, w.waiting())
}

func (w *waiter) interrupted() error {
	return failure(api.ExitCanceled, "%s: interrupted; the cluster continues with %s", w.verb, w.waiting())
}
