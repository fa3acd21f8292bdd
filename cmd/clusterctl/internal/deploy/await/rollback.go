package await

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// A changed unit that runs isn't done when its new version has started: the engine
// watches that version until it has settled, and rolls it back if it is unhealthy.
// Instances and the copies of a global unit change one after the other.

// rollback is a new version that units no longer have, for one reason: instances of a
// template go back together.
type rollback struct {
	goals []deploy.Goal
	errs  []error // of units that fail with the previous version, too
}

// attempt is how a unit was on a machine that was told of a new version.
type attempt struct {
	api.UnitState
	notRun  string    // why the previous version still ran there
	changed time.Time // when the new version was submitted; zero: not seen
}

// noteTried remembers how a unit did with its new version, because nothing shows that
// after a rollback. If it happened too fast to be seen, the attempt is taken to be on
// the unit's current machine.
func (w *waiter) noteTried(u api.Unit) {
	r := u.Rollout
	if r == nil || r.Failed != "" && len(w.tried[u.Name]) > 0 {
		return
	}
	w.tried[u.Name] = nil
	for _, s := range u.States {
		if s.AwaitsStandIn() && r.Failed == "" && !s.StandIn.Loaded && s.StandIn.Reason != "" {
			w.tried[u.Name] = append(w.tried[u.Name], attempt{s, s.StandIn.Reason, u.Changed})
		}
		if s.Assigned != "launched" || s.Generation < r.Generation && r.Failed == "" {
			continue
		}
		if r.Failed != "" {
			s.Since = u.Changed
		}
		a := attempt{UnitState: s}
		if r.Failed == "" {
			a.changed = u.Changed
		}
		if r.Failed == "" && s.Hash != "" && s.Hash != u.Hash {
			a.notRun = s.Reason
		}
		w.tried[u.Name] = append(w.tried[u.Name], a)
	}
}

// failureOf returns why a unit was rolled back. No unit has failed if a person took a secret back.
func failureOf(g deploy.Goal) api.RolloutFailure {
	if g.Back.Failure == (api.RolloutFailure{}) {
		return api.RolloutFailure{Unit: g.Name, Cause: g.Back.Failed}
	}
	return g.Back.Failure
}

// rollbackErrors returns what went wrong with the versions that were taken back.
func (w *waiter) rollbackErrors(ctx context.Context, client *api.Client) []error {
	var errs []error
	for _, why := range slices.Sorted(maps.Keys(w.backs)) {
		back := w.backs[why]
		first, others := back.goals[0], []string{}
		f := failureOf(first)
		failed, on, cause := string(f.Unit), f.Hostname, f.Cause
		for _, g := range back.goals {
			if string(g.Name) == failed {
				first = g
			} else {
				others = append(others, string(g.Name))
			}
		}
		slices.Sort(others)
		where, machine, until, ran := "", registry.MachineID(""), time.Time{}, true
		var changed time.Time
		failure := unitreport.Failure{Unit: f.Unit, Machine: on, Reason: cause}
		for _, s := range w.tried[f.Unit] {
			if on == "" || s.Hostname == on {
				where = " on " + s.Called()
				machine = s.Machine
				until = s.Since
				changed = s.changed
				failure.Machine = s.Hostname
				ran = s.notRun == "" || s.notRun != cause
			}
		}
		if f.Unplaceable {
			where, ran = "", false
			failure.Machine = ""
		}
		text := fmt.Sprintf("%s %s: version %d failed%s: %s; the previous version was restored", first.Command(), failed, first.Back.Number, where, cause)
		if len(others) > 0 {
			text += ", also of " + phrase.SomeOf(others)
		}
		if !f.Unplaceable {
			text += "; see clusterctl journal " + failed
		}
		var lines []string
		if ran { // otherwise the journal only has entries of other versions
			lines = journalOf(ctx, client, unit.Name(failed), machine, changed, until, f.StandIn)
		}
		if len(lines) > 0 {
			text += "\n  | " + strings.Join(lines, "\n  | ")
		}
		err := cli.Failure(api.ExitWentBack, "%s", text)
		errs = append(errs, &unitreport.UnitError{Failure: failure, RolledBack: true, Err: err})
		errs = append(errs, back.errs...)
	}
	return errs
}

// journalOf returns the last lines of the unit's run that was current at a given
// time, or of its stand-in's; none if there is no answer.
func journalOf(ctx context.Context, client *api.Client, name unit.Name, machine registry.MachineID, changed, at time.Time, standIn bool) []string {
	var text strings.Builder
	if client.Journal(ctx, name, machine, api.JournalOptions{Lines: journalOfRun, Output: "json"}, &text) != nil {
		return nil
	}
	entries := slices.DeleteFunc(slices.Collect(strings.Lines(text.String())), func(entry string) bool {
		return standIn && !strings.Contains(entry, strconv.Quote(string(name.StandIn())))
	})
	return lastLines(runAt(strings.Join(entries, ""), changed, at))
}

// The ids of systemd's messages about a run of a unit.
const (
	unitStarting = "7d4958e842da4a758f6c1cdc7b36dcc5"
	unitStarted  = "39f53479d3a045ac8e11786248231fbf"
	unitStopping = "de5b426a63be47a7b6ac3eaac82e2f6f" // on request
	unitFailed   = "d9b373ed55a64feb8242e02dbe79a49c"
)

// runAt picks from a JSON journal the messages of the run that was current at a given time;
// after it, the journal continues with the previous version. A run that had just failed is
// preferred to the run after it. That later run was stopped while it was being restarted,
// or already belongs to the previous version, which may start within a few milliseconds.
//
// The version that was replaced at the time changed may have failed too: before then, or when it was
// stopped. Its runs are not preferred.
func runAt(journal string, changed, at time.Time) string {
	const slack = 50 * time.Millisecond // systemd notes how a run ended after its state has changed
	const recent = time.Minute
	type entry struct {
		Time    string          `json:"__REALTIME_TIMESTAMP"`
		Message json.RawMessage `json:"MESSAGE"`
		Run     string          `json:"_SYSTEMD_INVOCATION_ID"`
		About   string          `json:"INVOCATION_ID"` // set in systemd's own messages
		ID      string          `json:"MESSAGE_ID"`
		Object  string          `json:"OBJECT_PID"` // set in a health check's messages
	}
	var entries []entry
	last, run, failed, begun := "", "", "", map[string]bool{}
	startedAnew, replaced := map[string]bool{}, map[string]bool{}
	for line := range strings.Lines(journal) {
		var e entry
		if json.Unmarshal([]byte(line), &e) != nil {
			continue
		}
		if e.Object != "" {
			e.Run = "" // it is that of clusterd
		}
		// For a program that exited at once, the journal may not know which run it was.
		e.Run = cmp.Or(e.About, e.Run, last)
		last = e.Run
		entries = append(entries, e)
		us, _ := strconv.ParseInt(e.Time, 10, 64)
		after := time.UnixMicro(us).Sub(at)
		if e.Run != "" && !begun[e.Run] && (run == "" || after <= slack) { // a stand-in's run overlaps with the one before
			run = e.Run
		}
		begun[e.Run] = true
		isRecent := after <= slack && after > -recent
		switch {
		case time.UnixMicro(us).Before(changed):
		case e.ID == unitStarting, e.ID == unitStarted:
			startedAnew[e.Run] = true
		case e.ID == unitStopping:
			replaced[e.Run] = !startedAnew[e.Run]
		case e.ID == unitFailed && isRecent && !replaced[e.Run]:
			failed = e.Run
		}
	}
	run = cmp.Or(failed, run)
	var said strings.Builder
	repeated := map[string]bool{} // by systemd, as it tries again
	for _, e := range entries {
		text := message(e.Message)
		if e.Run != run || e.About != "" && repeated[text] || strings.Contains(text, ": Scheduled restart job, ") {
			continue
		}
		repeated[text] = e.About != ""
		said.WriteString(text + "\n")
	}
	return said.String()
}

// message reads a journal's message, which is a list of bytes when it isn't plain text.
func message(raw json.RawMessage) string {
	var text string
	if json.Unmarshal(raw, &text) != nil {
		var data []byte
		_ = json.Unmarshal(raw, &data)
		text = string(data)
	}
	return strings.Map(phrase.Printable, text)
}
