package agent

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

const web = unit.Name("web.service")

func text(steps []Action) string {
	var out []string
	for _, s := range steps {
		out = append(out, s.String())
	}
	return strings.Join(out, "; ")
}

func TestPlan(t *testing.T) {
	launched := func(file unit.Hash, generation uint64) Desired {
		return Desired{File: file, Target: registry.Target_LAUNCHED, Generation: generation}
	}
	loaded := func(file unit.Hash, generation uint64) Desired {
		return Desired{File: file, Target: registry.Target_LOADED, Generation: generation}
	}
	restart := func(file unit.Hash, generation uint64) Desired {
		return Desired{File: file, Target: registry.Target_LAUNCHED, Generation: generation, Restart: generation}
	}
	later := func(d Desired, generation uint64) Desired { d.Generation = generation; return d }
	secrets := func(d Desired, reload uint64) Desired { d.Secrets, d.Reload = "db=2", reload; return d }
	gone := Desired{Target: registry.Target_GONE, Generation: 9}
	running := Observed{File: "v1", Ours: true, Loaded: true, Active: "active", Done: 1}
	with := func(o Observed, change func(*Observed)) Observed { change(&o); return o }
	failed := with(running, func(o *Observed) { o.Active = "failed" })
	unloaded := with(running, func(o *Observed) { o.Active, o.Loaded = "", false })
	blocking := with(running, func(o *Observed) {
		o.Again = "why"
		o.Restart = true
		o.StopsFirst = true
	})

	for _, tt := range []struct {
		name string
		want Desired
		has  Observed
		plan string
	}{
		{"new unit is written and started", launched("v1", 1), Observed{},
			"verify web.service; write web.service@v1; start web.service; done web.service generation 1"},
		{"new unit is only loaded", loaded("v1", 1), Observed{},
			"verify web.service; write web.service@v1; check web.service; done web.service generation 1"},
		{"a request must not keep the old file running", loaded("v2", 2),
			with(unloaded, func(o *Observed) { o.Wakes = true }),
			"verify web.service; write web.service@v2; check web.service; stop web.service; done web.service generation 2"},
		{"nor may it for a launched service that was asleep", launched("v2", 2),
			with(unloaded, func(o *Observed) { o.Wakes = true }),
			"verify web.service; write web.service@v2; check web.service; stop web.service; start web.service; done web.service generation 2"},
		{"a failed service gets its socket back", launched("v1", 2),
			with(failed, func(o *Observed) { o.Socket = "web.socket" }),
			"reset-failed web.service; reopen web.socket; start web.service; done web.service generation 2"},
		{"running as wanted", launched("v1", 1), running, ""},
		{"adopted: a new generation asks for what already runs", launched("v1", 2), running,
			"done web.service generation 2"},
		{"adopted though nothing is known of it but its file", launched("v1", 2), with(running, func(o *Observed) { o.Ours, o.Done = false, 0 }),
			"done web.service generation 2"},
		{"stopped by an operator", loaded("v1", 2), running,
			"stop web.service; check web.service; done web.service generation 2"},
		{"started again", launched("v1", 2), unloaded,
			"start web.service; done web.service generation 2"},
		{"started after a failure", launched("v1", 2), failed,
			"reset-failed web.service; start web.service; done web.service generation 2"},
		{"still starting when the agent came back", launched("v1", 2), with(running, func(o *Observed) { o.Active = "activating" }),
			"start web.service; done web.service generation 2"},
		{"ended while no agent ran", launched("v1", 2), with(unloaded, func(o *Observed) { o.Begun = 2 }),
			"done web.service generation 2"},
		{"failed while no agent ran", launched("v1", 2), with(failed, func(o *Observed) { o.Begun = 2 }),
			"done web.service generation 2"},
		{"restarted while no agent ran", restart("v1", 2), with(running, func(o *Observed) { o.Begun = 2 }),
			"done web.service generation 2"},
		{"restarted while no agent ran, and another generation has come since", later(restart("v1", 2), 3), with(running, func(o *Observed) { o.Begun = 2 }),
			"done web.service generation 3"},
		{"a restart that came after what was begun", restart("v1", 3), with(running, func(o *Observed) { o.Begun = 2 }),
			"restart web.service; done web.service generation 3"},
		{"begun with another file", launched("v2", 2), with(unloaded, func(o *Observed) { o.Begun = 2 }),
			"verify web.service; stop web.service; write web.service@v2; check web.service; start web.service; done web.service generation 2"},
		{"changed file unloads first", launched("v2", 2), running,
			"verify web.service; stop web.service; reset-failed web.service; write web.service@v2; check web.service; start web.service; done web.service generation 2"},
		{"changed file after a failure", launched("v2", 2), failed,
			"verify web.service; reset-failed web.service; write web.service@v2; check web.service; start web.service; done web.service generation 2"},
		{"changed file of a unit that isn't in memory", launched("v2", 2), unloaded,
			"verify web.service; write web.service@v2; check web.service; start web.service; done web.service generation 2"},
		{"changed file, only loaded", loaded("v2", 2), running,
			"verify web.service; stop web.service; reset-failed web.service; write web.service@v2; check web.service; done web.service generation 2"},
		{"restart", restart("v1", 2), running,
			"restart web.service; done web.service generation 2"},
		{"restart of a unit that isn't running", restart("v1", 2), unloaded,
			"start web.service; done web.service generation 2"},
		{"restart done already", restart("v1", 2), with(running, func(o *Observed) { o.Done, o.Restarted = 2, 2 }), ""},
		{"restart asked for earlier, only started now", Desired{File: "v1", Target: registry.Target_LAUNCHED, Generation: 3, Restart: 2},
			with(running, func(o *Observed) { o.Done, o.Restarted = 2, 2 }),
			"done web.service generation 3"},
		{"old drop-in alone changes nothing", launched("v1", 1), with(running, func(o *Observed) { o.StaleDropIn = true }), ""},
		{"old drop-in is rewritten at the next start", launched("v1", 2), with(unloaded, func(o *Observed) { o.StaleDropIn = true }),
			"verify web.service; write web.service@v1; check web.service; start web.service; done web.service generation 2"},
		{"old drop-in is rewritten at a restart", restart("v1", 2), with(running, func(o *Observed) { o.StaleDropIn = true }),
			"verify web.service; stop web.service; reset-failed web.service; write web.service@v1; check web.service; start web.service; done web.service generation 2"},
		{"its secrets changed", secrets(launched("v1", 2), 2), running,
			"restart web.service; done web.service generation 2"},
		{"its secrets changed, and it can reload them", secrets(launched("v1", 2), 2), with(running, func(o *Observed) { o.Reloads = true }),
			"reload web.service; done web.service generation 2"},
		{"its secrets changed, and it was to restart", secrets(restart("v1", 3), 0), with(running, func(o *Observed) { o.Reloads = true }),
			"restart web.service; done web.service generation 3"},
		{"its secrets changed, and it was started once more", secrets(launched("v1", 3), 0), running,
			"restart web.service; done web.service generation 3"},
		{"restarted for its secrets while no agent ran", secrets(launched("v1", 2), 2), with(running, func(o *Observed) { o.Begun = 2 }),
			"done web.service generation 2"},
		{"its secrets changed during its first start", secrets(launched("v1", 2), 0), with(running, func(o *Observed) { o.Active, o.Done, o.Begun = "activating", 0, 1 }),
			"restart web.service; done web.service generation 2"},
		{"adopted though nothing is known of its secrets", secrets(launched("v1", 2), 2), with(running, func(o *Observed) { o.Ours, o.Done = false, 0 }),
			"done web.service generation 2"},
		{"new secrets don't run a finished job again", secrets(launched("v1", 2), 2), unloaded,
			"done web.service generation 2"},
		{"new secrets give a failed one another try", secrets(launched("v1", 2), 2), failed,
			"reset-failed web.service; start web.service; done web.service generation 2"},
		{"new secrets stop nothing that a timer started", secrets(loaded("v1", 2), 2),
			with(running, func(o *Observed) { o.Job = true }),
			"check web.service; done web.service generation 2"},
		{"stopped by an operator, with new secrets since", secrets(loaded("v1", 3), 3), running,
			"stop web.service; check web.service; done web.service generation 3"},
		{"finished job is not run again", launched("v1", 1), unloaded, ""},
		{"failed job is not run again", launched("v1", 1), failed, ""},
		{"started again after another one's stop", launched("v1", 1), with(unloaded, func(o *Observed) { o.Again = "why" }),
			"start web.service; done web.service generation 1"},
		{"started again with the file that a restore has left", launched("v0", 1), with(unloaded, func(o *Observed) { o.Again = "why" }),
			"start web.service; done web.service generation 1"},
		{"started again, still stopping", launched("v1", 1), with(running, func(o *Observed) { o.Active, o.Again = "deactivating", "why" }),
			"start web.service; done web.service generation 1"},
		{"restarted for its volumes", launched("v1", 1), blocking,
			"stop web.service; start web.service; done web.service generation 1"},
		{"restarted for its volumes, which get a standby", launched("v1", 1),
			with(blocking, func(o *Observed) { o.Unfenced = true }),
			"verify web.service; stop web.service; reset-failed web.service; write web.service@v1; check web.service; start web.service; done web.service generation 1"},
		{"started again by somebody else", launched("v1", 1), with(running, func(o *Observed) { o.Again = "why" }),
			"done web.service generation 1"},
		{"started again, stopped on the way to its generation", launched("v1", 2), with(unloaded, func(o *Observed) { o.Begun, o.Again = 2, "why" }),
			"start web.service; done web.service generation 2"},
		{"stopped by an operator before it was started again", loaded("v1", 1), with(unloaded, func(o *Observed) { o.Again = "why" }),
			"done web.service generation 1"},
		{"lost file of a running unit stops nothing", launched("v1", 1), with(running, func(o *Observed) { o.File = "" }), ""},
		{"lost file of a stopped unit is written again", loaded("v1", 1), with(unloaded, func(o *Observed) { o.File = "" }),
			"verify web.service; write web.service@v1"},
		{"generation went back with the same file: counted on from there", launched("v1", 1), with(unloaded, func(o *Observed) { o.Done = 7 }),
			"done web.service generation 1"},
		{"generation went back with another file: made again", launched("v2", 1), with(running, func(o *Observed) { o.Done = 7 }),
			"verify web.service; stop web.service; reset-failed web.service; write web.service@v2; check web.service; start web.service; done web.service generation 1"},
		{"gone while running", gone, running,
			"stop web.service; reset-failed web.service; remove web.service; gone web.service"},
		{"gone while its start waits for its turn", gone, with(unloaded, func(o *Observed) { o.Loaded, o.Active, o.Begun = true, "inactive", 2 }),
			"stop web.service; reset-failed web.service; remove web.service; gone web.service"},
		{"stopped while its start waits for its turn", loaded("v1", 3), with(unloaded, func(o *Observed) { o.Begun = 2 }),
			"stop web.service; check web.service; done web.service generation 3"},
		{"gone while failed", gone, failed,
			"reset-failed web.service; remove web.service; gone web.service"},
		{"gone, stopped before", gone, unloaded,
			"remove web.service; gone web.service"},
		{"gone, never here", gone, Observed{}, "gone web.service"},
		{"gone leaves the machine's own unit alone", gone, Observed{Taken: "/etc/systemd/system/web.service", Loaded: true, Active: "active"},
			"gone web.service"},
		{"name taken in /usr", launched("v1", 1), Observed{Taken: "/usr/lib/systemd/system/web.service", Loaded: true, Active: "active"}, ""},
		{"name taken in /run by somebody else", launched("v1", 1), Observed{File: "other"}, ""},
		{"a target of newer software", Desired{File: "v1", Target: 77, Generation: 5}, running, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got := text(Plan(Wanted{Units: map[unit.Name]Desired{web: tt.want}}, map[unit.Name]Observed{web: tt.has}))
			if got != tt.plan {
				t.Errorf("plan:\n got %s\nwant %s", got, tt.plan)
			}
		})
	}
}

// hookSteps has a step for each place in a plan, in another order than theirs.
var hookSteps = []hook.Step{
	{Name: "repair", When: hook.Idle}, {Name: "secrets", When: hook.AnyChange}, {Name: "pull", When: hook.BeforeStart},
	{Name: "paths", When: hook.Precondition}, {Name: "address", When: hook.BeforeStart},
}

func TestPlanPutsHookStepsInTheirPlaces(t *testing.T) {
	const launched, loaded, gone = registry.Target_LAUNCHED, registry.Target_LOADED, registry.Target_GONE
	running := Observed{File: "v1", Ours: true, Loaded: true, Active: "active", Done: 1}
	stopped := Observed{File: "v1", Ours: true, Done: 1}
	for _, tt := range []struct {
		name string
		want Desired
		has  Observed
		plan string
	}{
		{"a new unit's file is written before slow steps", Desired{File: "v1", Target: launched, Generation: 1}, Observed{},
			"verify paths write secrets pull address start done"},
		{"a running unit is stopped after them", Desired{File: "v2", Target: launched, Generation: 2}, running,
			"verify paths pull address secrets stop reset-failed write check start done"},
		{"and restarted after them", Desired{File: "v1", Target: launched, Generation: 2, Restart: 2}, running,
			"paths pull address secrets restart done"},
		{"a stopped unit gets its new file first", Desired{File: "v2", Target: launched, Generation: 2}, stopped,
			"verify paths write secrets check pull address start done"},
		{"a unit that is only loaded needs nothing for a start", Desired{File: "v1", Target: loaded, Generation: 1}, Observed{},
			"verify write secrets check done"},
		{"nor does a reload", Desired{File: "v1", Target: launched, Generation: 2, Reload: 2, Secrets: "db=2"},
			Observed{File: "v1", Ours: true, Loaded: true, Active: "active", Done: 1, Reloads: true}, "secrets reload done"},
		{"a lost file", Desired{File: "v1", Target: loaded, Generation: 1}, Observed{Ours: true, Done: 1}, "verify secrets write"},
		{"an idle unit is repaired", Desired{File: "v1", Target: launched, Generation: 1}, running, "repair"},
		{"a unit that leaves", Desired{Target: gone, Generation: 2}, stopped, "secrets remove gone"},
	} {
		wanted := Wanted{Units: map[unit.Name]Desired{web: tt.want}, Needs: map[unit.Name]Needs{web: {Hooks: hookSteps}}}
		var got []string
		for _, s := range Plan(wanted, map[unit.Name]Observed{web: tt.has}) {
			got = append(got, strings.Fields(s.String())[0])
		}
		if strings.Join(got, " ") != tt.plan {
			t.Errorf("%s:\n got %s\nwant %s", tt.name, strings.Join(got, " "), tt.plan)
		}
	}
}

func TestMovingTimerStopsItsServiceLast(t *testing.T) {
	const timer = unit.Name("web.timer")
	wanted := Wanted{
		Units: map[unit.Name]Desired{timer: {Target: registry.Target_GONE, Generation: 2, TimerMoves: true}},
		Needs: map[unit.Name]Needs{timer: {Service: web}},
	}
	got := text(Plan(wanted, map[unit.Name]Observed{timer: {File: "v1", Ours: true, Loaded: true, Active: "active", Done: 1}}))
	if want := "stop web.timer; reset-failed web.timer; remove web.timer; stop web.service; gone web.timer"; got != want {
		t.Errorf("plan:\n got %s\nwant %s", got, want)
	}
}

func TestPlanLeavesUnclaimedAndFrozenAlone(t *testing.T) {
	has := map[unit.Name]Observed{web: {File: "v1", Ours: true, Loaded: true, Active: "active"}}
	if got := Plan(Wanted{}, has); len(got) != 0 {
		t.Errorf("unclaimed: %v", got)
	}
	wanted := Wanted{Frozen: "another cluster's registry", Units: map[unit.Name]Desired{web: {Target: registry.Target_GONE, Generation: 2}}}
	if got := Plan(wanted, has); len(got) != 0 {
		t.Errorf("frozen: %v", got)
	}
}

func TestTakenBy(t *testing.T) {
	want := Desired{File: "v1"}
	for _, tt := range []struct {
		name string
		has  Observed
		path string
	}{
		{"free", Observed{}, ""},
		{"ours", Observed{File: "v0", Ours: true}, ""},
		{"ours, and later one in /etc", Observed{File: "v1", Ours: true, Taken: "/etc/systemd/system/web.service"}, ""},
		{"the wanted file without a record of it", Observed{File: "v1"}, ""},
		{"somebody else's in /run", Observed{File: "v0"}, "/run/systemd/system/web.service"},
		{"in /etc", Observed{Taken: "/etc/systemd/system/web.service"}, "/etc/systemd/system/web.service"},
	} {
		if got := TakenBy(want, tt.has, web, "/run/systemd/system"); got != tt.path {
			t.Errorf("%s: %q, want %q", tt.name, got, tt.path)
		}
	}
}

// model carries a plan out like a service manager that never fails.
func model(t *testing.T, has map[unit.Name]Observed, steps []Action) {
	for _, s := range steps {
		o := has[s.Unit]
		switch s.Verb {
		case Stop:
			o.Active = "inactive"
		case ResetFailed:
			if o.Active == "failed" {
				o.Active = "inactive"
			}
		case Write:
			if o.running() {
				t.Fatalf("%s is written while it is %s", s.Unit, o.Active)
			}
			if o.Taken != "" && !o.Ours {
				t.Fatalf("%s is written over the machine's own %s", s.Unit, o.Taken)
			}
			o.File, o.Ours, o.StaleDropIn = s.Desired.File, true, false
		case Check:
			o.Loaded, o.Active = true, "inactive"
		case Start, Restart:
			if revived := o.Again != "" && !Fresh(s.Desired, o) && o.File != ""; o.File != s.Desired.File && !revived {
				t.Fatalf("%s is started with file %q, want %q", s.Unit, o.File, s.Desired.File)
			}
			o.Loaded, o.Active = true, "active"
		case Remove:
			if !o.Ours || o.running() {
				t.Fatalf("%s is removed: %+v", s.Unit, o)
			}
			o.File, o.Ours, o.Loaded, o.Active = "", false, false, ""
		case Done:
			o.Done, o.Restarted, o.Again = s.Desired.Generation, s.Desired.Restart, ""
		case Gone:
			o.Done, o.Restarted = 0, 0
		}
		has[s.Unit] = o
	}
}

func TestPlanReachesItsGoal(t *testing.T) {
	for seed := range uint64(2000) {
		r := rand.New(rand.NewPCG(seed, 1))
		wanted := Wanted{Units: map[unit.Name]Desired{}, Needs: map[unit.Name]Needs{}}
		has := map[unit.Name]Observed{}
		for i := range 1 + r.IntN(5) {
			name := unit.Name(fmt.Sprintf("u%d.service", i))
			has[name] = randomObserved(r)
			if r.IntN(5) > 0 {
				wanted.Units[name] = randomDesired(r)
				wanted.Needs[name] = randomNeeds(r)
			}
		}
		before := maps.Clone(has)
		steps := Plan(wanted, has)
		if again := Plan(wanted, has); text(again) != text(steps) {
			t.Fatalf("seed %d: two plans of the same: %v and %v", seed, steps, again)
		}
		model(t, has, steps)
		for name, o := range has {
			want, ok := wanted.Units[name]
			own := slices.DeleteFunc(slices.Clone(steps), func(a Action) bool { return a.Unit != name })
			if err := meetsNeeds(wanted.Needs[name], own); err != nil {
				t.Fatalf("seed %d: %s: %v\nplan %v", seed, name, err, own)
			}
			if err := atGoal(want, ok, before[name], o, name); err != nil {
				t.Fatalf("seed %d: %s: %v\nwant   %+v\nbefore %+v\nafter  %+v\nplan %v", seed, name, err, want, before[name], o, steps)
			}
		}
		rest := slices.DeleteFunc(Plan(wanted, has), func(a Action) bool {
			leaves := a.Desired.Target == registry.Target_GONE
			return a.Verb == Gone || a.Verb == RunHook && (leaves || a.Hook.When == hook.Idle)
		})
		if len(rest) != 0 {
			t.Fatalf("seed %d: a second pass still wants %v", seed, rest)
		}
	}
}

// meetsNeeds checks one unit's steps: each hook's step is there once if it applies, and comes
// before whatever stops or starts the unit; and the steps carry what they need.
func meetsNeeds(n Needs, steps []Action) error {
	starts := indexOf(steps, Start, Restart) >= 0
	acts := slices.ContainsFunc(steps, func(a Action) bool { return a.Verb != RunHook })
	applies := map[hook.When]bool{hook.Precondition: starts, hook.BeforeStart: starts, hook.AnyChange: acts, hook.Idle: !acts}
	runs := map[hook.Step]int{}
	for i, s := range steps {
		switch {
		case s.Verb == RunHook && indexOf(steps[:i], Stop, Start, Restart, Reload, Remove, Done) >= 0:
			return fmt.Errorf("%s comes too late", s)
		case s.Verb == RunHook:
			runs[s.Hook]++
		case s.Verb == Write && (steps[0].Verb != Verify || string(steps[0].File) != "source"):
			return fmt.Errorf("its file is not verified first of all")
		case s.Verb == Write && string(s.File)+string(s.DropIn) != "file drop-in", (s.Verb == Start || s.Verb == Restart) && s.Fenced != n.Fenced:
			return fmt.Errorf("%s lacks what it needs", s)
		}
	}
	for _, s := range n.Hooks {
		if runs[s] > 1 || applies[s.When] != (runs[s] == 1) {
			return fmt.Errorf("%s runs %d times", s.Name, runs[s])
		}
	}
	return nil
}

func randomNeeds(r *rand.Rand) Needs {
	steps := slices.DeleteFunc(slices.Clone(hookSteps), func(hook.Step) bool { return r.IntN(2) == 0 })
	return Needs{Source: []byte("source"), File: []byte("file "), DropIn: []byte("drop-in"), Hooks: steps, Fenced: fence.Permit{Binding: fence.Binding(r.IntN(2))}}
}

func atGoal(want Desired, wanted bool, before, after Observed, name unit.Name) error {
	switch {
	case !wanted:
		if before != after {
			return fmt.Errorf("it changed though nobody asked")
		}
	case want.Target == registry.Target_GONE:
		if after.Ours {
			return fmt.Errorf("it is still here")
		}
	case TakenBy(want, before, name, "/run/systemd/system") != "":
		if before != after {
			return fmt.Errorf("the machine's own unit was touched")
		}
	case !Fresh(want, before) && before.Again != "" && want.Target == registry.Target_LAUNCHED && before.File != "":
		if !after.running() {
			return fmt.Errorf("it was not started again: %q", after.Active)
		}
	case !Fresh(want, before):
		if before.Active != after.Active {
			return fmt.Errorf("a generation already carried out changed it")
		}
	case after.File != want.File:
		return fmt.Errorf("file %q", after.File)
	case after.running() != (want.Target == registry.Target_LAUNCHED):
		return fmt.Errorf("it is %q", after.Active)
	}
	return nil
}

func randomObserved(r *rand.Rand) Observed {
	o := Observed{File: pick[unit.Hash](r, "", "v1", "v2"), StaleDropIn: r.IntN(3) == 0, Done: uint64(r.IntN(4))}
	o.Ours = o.File != "" && r.IntN(4) > 0
	if !o.Ours && r.IntN(2) == 0 {
		o.Taken = "/etc/systemd/system/x"
	}
	if o.Active = pick(r, "", "active", "inactive", "failed", "activating", "deactivating"); o.Active != "" {
		o.Loaded = true
	}
	if o.File == "" && o.Taken == "" {
		o.Loaded, o.Active = false, ""
	}
	o.Restarted = uint64(r.IntN(int(o.Done) + 1))
	if o.Ours && r.IntN(4) == 0 {
		o.Again = "why"
	}
	return o
}

func randomDesired(r *rand.Rand) Desired {
	d := Desired{
		File:       pick[unit.Hash](r, "v1", "v2"),
		Target:     pick(r, registry.Target_LOADED, registry.Target_LAUNCHED, registry.Target_LAUNCHED, registry.Target_GONE),
		Generation: uint64(1 + r.IntN(5)),
	}
	d.Restart = uint64(r.IntN(int(d.Generation) + 1))
	return d
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }
