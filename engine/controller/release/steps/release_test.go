package steps

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

var now = time.Unix(1700000000, 0)

// names are files whose hashes say what they are: a job's begins with j, and v1+ is alike to v1.
type names struct{}

func (names) Alike(a, b string) bool                 { return strings.Trim(a, "+") == strings.Trim(b, "+") }
func (names) MayMove(unit.Name, string, string) bool { return false }
func (names) IsJob(_ unit.Name, file string) bool    { return file[0] == 'j' }
func (names) Arguments(unit.Name, string) []string   { return nil }
func (names) Remains(_ unit.Name, file string) bool  { return file[0] == 'r' }

func state(file string) *registry.UnitState {
	if file == "" {
		return nil
	}
	return &registry.UnitState{Version: &registry.UnitVersion{File: file}, Target: registry.Target_LAUNCHED, Set: "shop"}
}

// read makes a release from steps such as "db v1>v2 take settled; w@1 >v1, w@2 >v1 after:0". A unit has
// a name, its files before and after, and words: actions that are carried out in their order, what
// has become of the record, and the condition, which has held for an hour unless a time is given.
func read(t *testing.T, phase, text string) *Release {
	t.Helper()
	content, said := &registry.ReleaseContent{}, map[unit.Name][]string{}
	record := &registry.Release{Id: "r", Number: 2, First: phase == "first", JobTimeoutMs: 60_000, SubmittedUnixMs: now.UnixMilli() - 10_000}
	record.Phase = registry.ReleasePhase(cmp.Or(registry.ReleasePhase_value["RELEASE_"+strings.ToUpper(phase)], int32(registry.ReleasePhase_RELEASE_FORWARD)))
	for step := range strings.SplitSeq(text, "; ") {
		s := &registry.ReleaseStep{AwaitedJob: strings.Contains(step, "awaited"), AwaitedHealth: strings.Contains(step, "health-gate"), StopsFirst: strings.Contains(step, "stops")}
		for one := range strings.SplitSeq(step, ", ") {
			words := strings.Fields(one)
			before, want, _ := strings.Cut(words[1], ">")
			name := words[0] + ".service"
			s.Units = append(s.Units, &registry.ReleaseUnits{Names: []string{name}, Before: state(before), Want: state(want), Touched: true,
				Again: slices.Contains(words, "again"), Inherited: slices.Contains(words, "inherited")})
			if said[unit.Name(name)] = words[2:]; before != "" && before != want {
				record.Changed++
			}
			for _, word := range words {
				if i, err := strconv.Atoi(strings.TrimPrefix(word, "after:")); err == nil {
					s.After = append(s.After, uint32(i))
				}
			}
		}
		content.Steps = append(content.Steps, s)
	}
	r := New("shop", record, content)
	for i, s := range r.Steps {
		for _, m := range s.Members {
			m.Condition = Condition{State: Healthy, Told: true, Since: now.Add(-time.Hour), Settle: 10 * time.Second, Why: "it ended"}
			if m.Before != nil {
				m.Record = &registry.Unit{File: m.Before.Version.File, Target: registry.Target_LAUNCHED, Set: "shop", Generation: 1}
			}
			for _, word := range said[m.Name] {
				r.hear(&r.Steps[i], m, word)
			}
		}
	}
	return r
}

func (r *Release) hear(s *Step, m *Member, word string) {
	for a := Prepare; a <= Undo; a++ {
		if a.String() == word {
			m.Record = Record(r, Write{a, m, s}, names{}, m.Record.GetGeneration()+1, now.Add(-10*time.Second))
		}
	}
	for state := Stranded; state <= Failed; state++ {
		if state.String() == word {
			m.State = state
		}
	}
	if d, err := time.ParseDuration(word); err == nil {
		m.Since = now.Add(-d)
	}
	switch key, file, _ := strings.Cut(word, ":"); key {
	case "has": // from a superseded release
		m.Record = &registry.Unit{File: file, Target: registry.Target_LAUNCHED, Set: "shop", Generation: 2, Release: &registry.ReleaseMark{Id: "q", Generation: 2, Watched: m.Before == nil}}
	case "settled":
		m.Record.Rollout = nil
	case "taken-back":
		m.Record = rolling.TakeBack(m.Record, rolling.Step{Why: "it ended"}, false, now)
	case "finished":
		m.Record.Finished = m.Record.Generation
	case "halted":
		m.Record.Target, m.Record.Who, m.Record.ChangedUnixMs = registry.Target_LOADED, "root", now.UnixMilli()
		m.Record.Generation++
	case "for":
		m.Record.StoppedFor = file
	case "foreign":
		m.Record = &registry.Unit{File: "x", Target: registry.Target_LAUNCHED, Set: "other"}
	case "destroyed":
		m.Record = nil
	case "replaced":
		registry.AddVersion(m.Record, &registry.UnitVersion{File: "x", Who: "ada", SubmittedUnixMs: now.UnixMilli()})
		m.Record.Generation++
	case "trusted":
		m.Trusted, m.Tried = true, true
	case "superseded":
		m.Record.Release.Id = "q"
	case "down":
		m.Down = true
	case "just-now":
		m.Record.ChangedUnixMs = now.UnixMilli()
	case "crashed":
		m.Restarts = 1
	case "job":
		m.Job = true
	case "replica":
		m.ReplicaOf, m.NewText = "r.service", !names{}.Alike(m.Before.Version.File, m.Want.Version.File)
	case "data":
		m.HasData = true
	case "image":
		m.NewImages = []string{"db:8"}
		m.NewCode = true
	case "pooled":
		m.Pooled = true
	case "stopped":
		m.Stopped = true
	case "overlap":
		m.Overlap = true
	case "installing":
		m.Install = Busy
	case "uninstallable":
		m.Install = Failing
	case "untold":
		m.Told = false
	case "late":
		r.JobTimeoutMs = 5000
	}
}

func (d Decision) String() string {
	var parts []string
	for _, w := range d.Writes {
		parts = append(parts, fmt.Sprint(w.Action, " ", w.Name))
	}
	if d.Phase != registry.ReleasePhase_RELEASE_UNSPECIFIED {
		parts = append(parts, strings.ToLower(strings.TrimPrefix(d.Phase.String(), "RELEASE_")))
	}
	text := cmp.Or(strings.Join(parts, ", "), "wait")
	if f := d.Failure; f != nil {
		text += ": " + f.Unit + ": " + f.Cause
	}
	if !d.At.IsZero() {
		text += fmt.Sprint(" for ", d.At.Sub(now))
	}
	return strings.ReplaceAll(text, ".service", "")
}

func TestNext(t *testing.T) {
	for _, tt := range []struct{ name, phase, steps, want string }{
		{"unrelated steps begin together", "forward", "a v1>v2; b >v1", "take a, take b"},
		{"a new unit is prepared before its turn", "forward", "a v1>v2; b >v1 after:0; c v1>v2 after:0", "take a, prepare b"},
		{"a step waits for a rollout", "forward", "a v1>v2 take; b v1>v2 after:0", "wait"},
		{"until that has settled", "forward", "a v1>v2 take settled; b v1>v2 after:0", "take b"},
		{"machines have to be told of a change without a restart", "forward", "a v1>v1+ take untold", "wait"},
		{"a service that another unit starts must be installed", "forward", "a v1>v2 take halted installing", "wait"},
		{"or the release has failed", "forward", "a v1>v2 take halted uninstallable", "back: a: it ended"},
		{"a new unit that is well lets the next step begin", "forward", "a >v1 take 1s; b v1>v2 after:0", "take b for 9s"},
		{"but has to settle before anything is removed", "forward", "a >v1 take 1s; b v1>", "wait for 9s"},
		{"unless nothing is replaced", "first", "a >v1 take 1s", "removing"},
		{"a dead machine holds nothing up", "forward", "a v1>v2 take stranded", "removing"},
		{"nor does the rollout of a job that has succeeded", "forward", "a j1>j2 take finished done", "removing"},
		{"a failed rollout takes the release back", "forward", "a v1>v2 take taken-back", "back: a: it ended"},
		{"so does a new unit that fails", "forward", "a >v1 take failed; b v1>v2", "back: a: it ended"},
		{"also one that a superseded release has started", "forward", "a v1>v2 inherited has:v2 halted take failed", "back: a: it ended"},
		{"a failing unit may recover", "forward", "a >v1 take failing 1s", "wait for 2s"},
		{"an unchanged unit that fails again does not", "forward", "a v1>v1 again take failed", "removing: a: it ended"},
		{"a first release has nothing to go back to", "first", "a >v1 take failed", "removing: a: it ended"},
		{"and leaves the units after a failed job loaded", "first", "m >j1 take failed awaited; b >v1 prepare after:0", "removing: m: it ended"},
		{"an unplaced unit waits while others may make room", "forward", "a >v1 take unplaced; b v1>v2 take", "wait"},
		{"and then fails", "forward", "a >v1 take unplaced; b v1>v2 take settled", "back: a: " + registry.ReasonNoMachine + "it ended"},
		{"a name that another application has taken", "forward", "a >v1 foreign", "back: a: the name is taken by a unit that is not in the application shop"},

		{"and those after a unit that had to become healthy", "first", "a >v1 take failed health-gate; b >v1 prepare after:0", "removing: a: it ended"},
		{"a job that runs is awaited", "forward", "m j1>j2 take awaited; b v1>v2 after:0", "wait for 50s"},
		{"until it has succeeded", "forward", "m j1>j2 take done awaited; b v1>v2 after:0", "take b"},
		{"or its time is over", "forward", "m j1>j2 take late awaited; b v1>v2 after:0", "back: m: it has not finished within 5s (--job-timeout)"},
		{"or it is stopped", "forward", "m j1>j2 take halted awaited; b v1>v2 after:0", "back: m: root stopped it"},
		{"but not by a restore, however long", "forward", "m j1>j2 take halted for:op-1 late awaited; b v1>v2 after:0", "wait"},
		{"a service that a restore has stopped is not passed untried", "first", "a >v1 take halted for:op-1", "wait"},
		{"a rollback does not wait for itself", "first", "a >v1 take halted for:r", "removing"},
		{"an unchanged job that fails keeps the rest from changing", "forward", "m j1>j1 again take failed awaited; b v1>v2 after:0", "back: m: it ended"},

		{"a unit stops before its successor is placed", "forward", "a v1> stops; b >v1 after:0", "stop a, reserve b"},
		{"which waits for the end of that", "forward", "a v1> stop busy stops; b >v1 reserve after:0", "wait"},
		{"and then starts", "forward", "a v1> stop done stops; b >v1 reserve after:0", "take b"},
		{"an instance stays while a superseded release restarts the others", "forward", "w@1 v1>v1 inherited take busy; w@2 > inherited has:v2", "wait"},
		{"until they are well", "forward", "w@1 v1>v1 inherited take; w@2 > inherited has:v2", "removing"},
		{"or one of them fails", "forward", "w@1 v1>v1 inherited take failed, w@2 v1>v1 inherited take busy; w@3 > inherited has:v2", "removing"},
		{"other units don't wait for that", "forward", "w@1 v1>v1 inherited take busy; a v1>", "removing"},
		{"removals come last", "removing", "a v1> stop; b v1>; c v1> foreign", "remove a, remove b"},
		{"and end the release", "removing", "a v1> remove", "good"},

		{"a unit that was destroyed before its turn stays so", "forward", "a v1>v2 take; b v1>v2 destroyed after:0", "back: b: it was destroyed meanwhile"},
		{"a later text is not overwritten", "forward", "a v1>v2 take; b v1>v2 replaced after:0", "back: b: ada has replaced it meanwhile"},
		{"nor undone", "back", "a v1>v2 take; b v1>v2 take replaced", "undo a"},
		{"the last step goes back first", "back", "a v1>v2 take; b v1>v2 take after:0", "undo b"},
		{"and is waited for", "back", "a v1>v2 take; b v1>v2 take undo busy after:0", "wait"},
		{"unless its previous version fails", "back", "a v1>v2 take; w@1 v1>v2 take undo failed, w@2 v1>v2 take undo busy after:0", "undo a"},
		{"which may keep instances of another step from their turn", "back", "w@1 v1>v2 take undo unplaced; w@2 v1> inherited has:v2 undo busy", "rolled_back"},
		{"a unit that had no turn is left alone", "back", "a v1>v2 take; b v1>v2 after:0", "undo a"},
		{"unless a superseded release has changed it", "back", "a v1>v3 inherited has:v2", "undo a"},
		{"added instances stay until the others are back", "back", "w@1 v1>v2 take, w@2 >v2 take", "undo w@1"},
		{"also those of a superseded release", "back", "w@1 v1>v2 take; w@2 > inherited has:v2", "undo w@1"},
		{"a stopped unit starts again once its successor is gone", "back", "a v1> stop stops; b >v1 take undo done after:0", "undo a"},
		{"also a successor from a superseded release", "back", "a v1> stop, b > inherited has:v1", "undo b"},
		{"then it is over", "back", "a v1>v2 take undo; b >v1 take undo done", "rolled_back"},
	} {
		if got := Next(read(t, tt.phase, tt.steps), now).String(); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.name, got, tt.want)
		}
	}
}

func TestRecord(t *testing.T) {
	for _, tt := range []struct{ name, unit, want string }{
		{"a prepared unit is only loaded", "a >v1 prepare", "v1 LOADED g1"},
		{"a reserved one is on no machine", "a >v1 reserve", "v1 INACTIVE g1"},
		{"a new one is watched", "a >v1 prepare take", "v1 LAUNCHED g2 watched"},
		{"a changed one has a rollout", "a v1>v2 take", "v2 LAUNCHED g2 forward"},
		{"unless nothing restarts", "a v1>v1+ take", "v1+ LAUNCHED g2"},
		{"a copy that has yet to go back still waits for its turn", "a v1>v1+ inherited has:v2 undo busy untold take", "v1+ LAUNCHED g4 forward"},
		{"one that is going back is watched", "a v1>v1+ inherited has:v2 undo busy take", "v1+ LAUNCHED g4 watched"},
		{"one that is back needs neither", "a v1>v1+ inherited has:v2 undo take", "v1+ LAUNCHED g4"},
		{"one that has its state keeps its generation", "a v1>v2 inherited has:v2 take", "v2 LAUNCHED g2"},
		{"unless it is started again", "a v1>v1 again take", "v1 LAUNCHED g2 watched"},
		{"one that a superseded release has stopped is watched", "a v1>v1 inherited stop take", "v1 LAUNCHED g3 watched"},
		{"a job doesn't run again for a text that is alike", "a j1>j1+ finished take", "j1+ LAUNCHED g2 finished"},
		{"an added unit is destroyed", "a >v1 take undo", "v1 GONE g2"},
		{"a changed one goes back unwatched", "a v1>v2 take settled undo", "v1 LAUNCHED g3 back"},
		{"only once", "a v1>v2 take taken-back undo", "v1 LAUNCHED g3 back"},
		{"an update to the state before can't bring a superseded version back", "a v1>v1 inherited has:v2 take undo", "v1 LAUNCHED g3 back"},
		{"a job's previous version doesn't run", "a j1>j2 take undo", "j1 LAUNCHED g3 finished"},
		{"a stopped unit starts again", "a v1> stop undo", "v1 LAUNCHED g3"},
		{"but not one that an operator has stopped", "a v1>v2 take halted undo", "v1 LOADED g4"},
	} {
		u := read(t, "forward", tt.unit).Steps[0].Members[0].Record
		got := fmt.Sprintf("%s %v g%d%s", u.File, u.Target, u.Generation, [...]string{"", " forward", " back"}[rolling.PhaseOf(u)])
		if u.Release.Watched {
			got += " watched"
		}
		if registry.IsFinished(u) {
			got += " finished"
		}
		if got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestUnitThatReturnsWhileItIsDestroyedRestarts(t *testing.T) {
	u := read(t, "forward", "a >v1 take undo prepare take").Steps[0].Members[0].Record
	if u.RestartGeneration != 3 {
		t.Errorf("its old process may go on: %v", u)
	}
}
