package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
	"google.golang.org/protobuf/proto"
)

// TestRolloutBegins: what is written with a change of a unit says what to go back to,
// where that makes sense.
func TestRolloutBegins(t *testing.T) {
	const global = "[Service]\nExecStart=/bin/web\n[X-Cluster]\nGlobal=yes\n"
	text := func(n int) string { return fmt.Sprintf("%s# %d\n", web, n) }
	file := func(name unit.Name, src, target string) api.Change {
		return api.Change{Name: name, File: unit.HashOf([]byte(src)), Target: target, Replace: true}
	}
	for _, test := range []struct {
		name    string
		before  []api.Change
		changes []api.Change
		want    string // the rollout of the first change's unit
	}{
		{"first start", nil, []api.Change{file("web.service", text(1), "launched")}, "none"},
		{"another file while it runs", []api.Change{file("web.service", text(1), "launched")},
			[]api.Change{file("web.service", text(2), "launched")}, "generation 2, before 1"},
		{"another file while it is submitted only", []api.Change{file("web.service", text(1), "inactive")},
			[]api.Change{file("web.service", text(2), "launched")}, "none"},
		{"another file again before the last one settled", []api.Change{file("web.service", text(1), "launched"), file("web.service", text(2), "launched")},
			[]api.Change{file("web.service", text(3), "launched")}, "generation 3, before 1"},
		{"started once more before it settled", []api.Change{file("web.service", text(1), "launched"), file("web.service", text(2), "launched")},
			[]api.Change{{Name: "web.service", Target: "launched"}}, "generation 3, before 1"},
		{"stopped before it settled", []api.Change{file("web.service", text(1), "launched"), file("web.service", text(2), "launched")},
			[]api.Change{{Name: "web.service", Target: "inactive"}}, "none"},
		{"a restart", []api.Change{file("web.service", text(1), "launched")}, []api.Change{{Name: "web.service", Restart: true}}, "none"},
		{"a restart of one instance", []api.Change{file("web@1.service", text(1), "launched")}, []api.Change{{Name: "web@1.service", Restart: true}}, "none"},
		{"a restart of several instances", []api.Change{file("web@1.service", text(1), "launched"), file("web@2.service", text(1), "launched")},
			[]api.Change{{Name: "web@1.service", Restart: true}, {Name: "web@2.service", Restart: true}}, "generation 2, before 1"},
		{"a restart of a global unit", []api.Change{file("web.service", global, "launched")}, []api.Change{{Name: "web.service", Restart: true}}, "generation 2, before global"},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := newRig(t)
			files := map[unit.Hash][]byte{}
			names := map[string]string{"": "nothing"}
			for what, src := range map[string]string{"1": text(1), "2": text(2), "3": text(3), "global": global} {
				files[unit.HashOf([]byte(src))] = []byte(src)
				names[string(unit.HashOf([]byte(src)))] = what
			}
			apply := func(changes ...api.Change) {
				t.Helper()
				if _, err := r.client.Apply(r.ctx, api.Apply{Files: files, Changes: changes}); err != nil {
					t.Fatal(err)
				}
			}
			for _, change := range test.before {
				apply(change)
			}
			apply(test.changes...)
			got, told := "none", "none"
			if now := r.unit(test.changes[0].Name).Rollout; now != nil {
				got = fmt.Sprintf("generation %d, before %s", now.Generation, names[now.Before.File])
			}
			if got != test.want {
				t.Errorf("got %s, want %s", got, test.want)
			}
			if u, _ := r.client.Unit(r.ctx, test.changes[0].Name); u.Rollout != nil {
				told = fmt.Sprintf("generation %d", u.Rollout.Generation)
			}
			if !strings.HasPrefix(got, told) {
				t.Errorf("clients are told %s", told)
			}
		})
	}
}

// TestRolloutTold: clients see how far a change has got, but no longer see a
// rollout that was ended by a change from a clusterd that doesn't know rollouts.
func TestRolloutTold(t *testing.T) {
	u := &registry.Unit{Generation: 5, Target: registry.Target_LAUNCHED, Rollout: &registry.Rollout{Generation: 5, Before: &registry.UnitVersion{File: "1"}}}
	states := []api.UnitState{{Assigned: api.TargetLaunched, Generation: 5}, {Assigned: api.TargetLaunched, Generation: 4}, {Assigned: api.TargetGone, Generation: 4}}
	show := func() string {
		if r := unitstatus.RolloutOf(u, states); r != nil {
			return fmt.Sprintf("generation %d, %d waiting, failed %q", r.Generation, r.Waiting, r.Failed)
		}
		return "none"
	}
	if got := show(); got != `generation 5, 1 waiting, failed ""` {
		t.Errorf("under way: %s", got)
	}
	changed := proto.CloneOf(u)
	u.Generation, u.Rollout.Failed = 6, "it ended"
	if got := show(); got != `generation 5, 0 waiting, failed "it ended"` {
		t.Errorf("taken back: %s", got)
	}
	u.Generation = 7
	if got := show(); got != "none" {
		t.Errorf("taken back, then changed: %s", got)
	}
	u = changed
	u.Generation = 6
	if got := show(); got != "none" {
		t.Errorf("changed by another clusterd: %s", got)
	}
}

// Even a change that restarts nothing by itself replaces the copies that still have the failed version.
func TestChangeDuringARollbackWaitsForItsTurn(t *testing.T) {
	for assigned, want := range map[uint64]bool{2: true, 3: false} {
		r := newRig(t)
		file := unit.HashOf([]byte(web))
		start := api.Apply{Files: map[unit.Hash][]byte{file: []byte(web)}, Changes: []api.Change{{Name: "web.service", File: file, Target: "launched"}}}
		if _, err := r.client.Apply(r.ctx, start); err != nil {
			t.Fatal(err)
		}
		u := r.unit("web.service")
		u.Generation, u.Rollout = 3, &registry.Rollout{Generation: 2, Failed: "it ended"}
		r.put(registry.UnitKey("web.service"), u)
		r.put(registry.AssignmentKey(machineA, "web.service"), &registry.Assignment{Target: registry.Target_LAUNCHED, Generation: assigned})
		if _, err := r.client.Apply(r.ctx, start); err != nil {
			t.Fatal(err)
		}
		if u = r.unit("web.service"); u.Generation != 4 || registry.UnderWay(u) != want {
			t.Errorf("its machine has generation %d: got %v; want a rollout: %v", assigned, u, want)
		}
	}
}
