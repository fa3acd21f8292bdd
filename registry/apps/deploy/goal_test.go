package deploy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/apitest"
)

// say prints an outcome as one line: its kind, then its text.
func say(o Outcome) string {
	switch {
	case o.Unsure:
		return "perhaps: " + strings.ReplaceAll(o.Err.Error(), "\n", " | ")
	case o.Err != nil:
		return fmt.Sprintf("exit %d: %s", api.ExitCode(o.Err), strings.ReplaceAll(o.Err.Error(), "\n", " | "))
	case o.Done:
		return "done: " + o.Line
	}
	return "waiting for " + o.Waiting
}

func TestGoal(t *testing.T) {
	launched := api.Unit{Name: "web.service", Known: true, Target: "launched", Generation: 3}
	at := func(target string, states ...api.UnitState) api.Unit {
		u := launched
		u.Target, u.States = target, states
		return u
	}
	held := apitest.With(apitest.State(apitest.M1, "launched", "active", "running", 2), func(s *api.UnitState) { s.Generation = 2 })
	pending := func(generation uint64) api.Unit {
		u := launched
		u.Pending = &api.Pending{Text: "2 lack region=eu", Generation: generation,
			Refusals: []api.Refusal{{Rule: "metadata", Detail: "lacks region=eu", Machines: []registry.MachineID{apitest.M1, apitest.M2}}}}
		return u
	}
	for _, tt := range []struct {
		name string
		verb string
		unit api.Unit
		want string
	}{
		{"not there yet", "start", api.Unit{Name: "web.service"}, "waiting for pin:change"},
		{"an older generation", "start", api.Unit{Name: "web.service", Known: true, Target: "inactive", Generation: 2}, "waiting for pin:change"},
		{"its new version fits nowhere", "start", api.Unit{Name: "web.service", Known: true, Target: "launched", Generation: 3,
			States:  []api.UnitState{apitest.State(apitest.M1, "launched", "active", "running", 2)},
			Pending: &api.Pending{Text: "it goes on with its previous version: none fits", Generation: 3, KeepsVersion: true}},
			"exit 6: start web.service: it goes on with its previous version: pin:keeps-version none fits rollback"},
		{"not placed", "start", launched, "waiting for pin:placement"},
		{"an overlay network needs no machine", "start", api.Unit{Name: "web.service", Known: true, Target: "launched", Generation: 3, Overlay: true},
			"done: Unit web.service launched; as an overlay network, it goes to the machines of its members"},
		{"nothing fits", "start", pending(3), "exit 6: pin:not-placed web.service metadata region=eu 11111111... 22222222... unload"},
		{"nothing fitted before, which may be another matter now", "load", pending(2), "waiting for pin:engine"},
		{"assigned", "start", at("launched", apitest.State(apitest.M1, "launched", "", "", 0)), "waiting for 11111111...: pin:not-begun"},
		{"its machine knows of it", "start", at("launched",
			apitest.With(apitest.State(apitest.M1, "launched", "", "", 2), func(s *api.UnitState) {
				s.Reported = true
			})),
			"waiting for 11111111...: pin:not-begun"},
		{"its image comes first", "start", at("launched",
			apitest.With(apitest.State(apitest.M1, "launched", "", "", 2), func(s *api.UnitState) {
				s.Reported = true
				s.Reason = "pulling web"
			})),
			"waiting for 11111111...: pulling web"},
		{"starting", "start", at("launched", apitest.State(apitest.M1, "launched", "activating", "start-pre", 2)), "waiting for 11111111...: activating (start-pre)"},
		{"still the start before", "start", at("launched", apitest.State(apitest.M1, "launched", "active", "running", 2)), "waiting for 11111111...: active (running)"},
		{"started", "start", at("launched", apitest.State(apitest.M1, "launched", "active", "running", 3)), "done: pin:launched web.service launched 11111111..."},
		{"a oneshot that is done", "start", at("launched", apitest.State(apitest.M1, "launched", "inactive", "dead", 3)), "done: pin:launched web.service launched 11111111..."},
		{"failed", "start", at("launched", apitest.With(apitest.State(apitest.M1, "launched", "failed", "failed", 3), func(s *api.UnitState) { s.Result, s.ExitStatus = "exit-code", 3 })),
			"exit 1: pin:failed web.service 11111111... failed exit-code 3"},
		{"tried again by systemd", "start", at("launched", apitest.With(apitest.State(apitest.M1, "launched", "activating", "auto-restart", 3), func(s *api.UnitState) { s.Result, s.ExitStatus = "exit-code", 1 })),
			"exit 1: pin:restarting web.service 11111111... auto-restart exit-code 1"},
		{"a step failed", "start", at("launched", apitest.With(apitest.State(apitest.M1, "launched", "inactive", "dead", 3), func(s *api.UnitState) { s.Reason = "load: bad setting" })),
			"exit 1: pin:step-failed web.service 11111111... bad setting"},
		{"stopped along with another while it started", "start",
			at("launched", apitest.With(apitest.State(apitest.M1, "launched", "inactive", "dead", 3), apitest.Overtaken)),
			"perhaps: pin:overtaken web.service 11111111..."},
		{"and starting again", "start",
			at("launched", apitest.With(apitest.State(apitest.M1, "launched", "activating", "start", 3), apitest.Overtaken)),
			"waiting for 11111111...: activating (start), another request took its place"},
		{"the name is taken there", "start", at("launched", apitest.With(apitest.State(apitest.M1, "launched", "inactive", "dead", 3), func(s *api.UnitState) { s.Reason = "name-taken(/etc/x)" })),
			"waiting for 11111111...: inactive (dead), name-taken(/etc/x)"},
		{"no machine's systemd will have it", "start", func() api.Unit {
			u := pending(3)
			u.States = []api.UnitState{apitest.With(apitest.State(apitest.M1, "launched", "inactive", "dead", 3), func(s *api.UnitState) { s.Reason = "unfit(runs systemd 249)" })}
			return u
		}(), "exit 6: pin:not-placed web.service metadata region=eu 11111111... 22222222... unload"},
		{"the name is taken everywhere", "start", func() api.Unit {
			u := pending(3)
			u.Pending.Text, u.Pending.Refusals[0] = "no", api.Refusal{Rule: "name-taken", Detail: "has the name for itself in /etc/x", Machines: []registry.MachineID{apitest.M1}}
			return u
		}(), "exit 6: pin:name-taken web.service /etc/x 11111111... unload"},
		{"its machine is dead, and no other fits", "start", func() api.Unit {
			u := pending(3)
			u.States = []api.UnitState{apitest.With(apitest.State(apitest.M1, "launched", "", "", 0), func(s *api.UnitState) { s.MachineIs = "dead" })}
			return u
		}(), "exit 6: pin:not-placed web.service metadata region=eu 11111111... 22222222... unload"},
		{"away", "start", at("launched",
			apitest.With(apitest.State(apitest.M1, "launched", "", "", 0), func(s *api.UnitState) {
				s.MachineIs = "away"
			})),
			"waiting for 11111111...: pin:away away"},
		{"leaving its old machine", "start", at("launched", apitest.State(apitest.M1, "gone", "active", "running", 2),
			apitest.State(apitest.M2, "launched", "active", "running", 3)),
			"done: pin:launched-elsewhere web.service launched 22222222..."},
		{"a global on one of two", "start", at("launched", apitest.State(apitest.M1, "launched", "active", "running", 3),
			apitest.State(apitest.M2, "launched", "activating", "start", 2)),
			"waiting for 22222222...: activating (start)"},
		{"a global on both", "restart", at("launched", apitest.State(apitest.M1, "launched", "active", "running", 3),
			apitest.State(apitest.M2, "launched", "active", "running", 3)),
			"done: pin:launched-on-both web.service launched 11111111... 22222222..."},
		{"loaded", "load", at("loaded", apitest.State(apitest.M1, "loaded", "inactive", "dead", 3)), "done: pin:loaded web.service loaded 11111111..."},
		{"there is nothing to stop", "stop", at("loaded", apitest.With(apitest.State(apitest.M1, "loaded", "", "", 3), func(s *api.UnitState) { s.Reported, s.Reason = true, "name-taken(/etc/x)" })),
			"done: pin:stopped-nowhere web.service"},
		{"others stop first", "stop", at("loaded", held), "waiting for its turn to stop on 11111111..."},
		{"others are unloaded first", "unload", at("inactive", held), "waiting for its turn to stop on 11111111..."},
		{"others are destroyed first", "destroy", at("gone", held), "waiting for its turn to stop on 11111111..."},
		{"its machine can't be told", "destroy", at("gone", apitest.With(held, func(s *api.UnitState) { s.MachineIs = "silent" })),
			"waiting for 11111111...: active (running), the machine is silent"},
		{"stopping", "stop", at("loaded", apitest.State(apitest.M1, "loaded", "deactivating", "stop-sigterm", 2)), "waiting for 11111111...: deactivating (stop-sigterm)"},
		{"stopped", "stop", at("loaded", apitest.State(apitest.M1, "loaded", "inactive", "dead", 3)), "done: pin:stopped web.service 11111111..."},
		{"stopped, nowhere", "stop", at("loaded"), "done: pin:stopped-nowhere web.service"},
		{"its machine is dead, and nothing moves", "stop", at("loaded", apitest.With(apitest.State(apitest.M1, "loaded", "active", "running", 2), func(s *api.UnitState) { s.Reported, s.MachineIs = false, "dead" })),
			"done: pin:stopped-on-dead web.service 11111111..."},
		{"an unclaimed copy runs on", "stop", at("loaded", apitest.State(apitest.M1, "loaded", "inactive", "dead", 3),
			apitest.State(apitest.M2, "", "active", "running", 0)),
			"waiting for 22222222...: active (running)"},
		{"leaving", "unload", at("inactive", apitest.State(apitest.M1, "gone", "deactivating", "stop", 2)), "waiting for 11111111...: deactivating (stop)"},
		{"others require it", "unload", at("inactive", apitest.State(apitest.M1, "loaded", "inactive", "dead", 3)), "done: pin:still-required web.service inactive 11111111..."},
		{"unloaded", "unload", at("inactive"), "done: pin:unloaded web.service inactive"},
		{"being destroyed", "destroy", at("gone", apitest.State(apitest.M1, "gone", "deactivating", "stop-post", 2)), "waiting for 11111111...: deactivating (stop-post)"},
		{"to be forgotten", "destroy", at("gone"), "waiting for pin:forgetting"},
		{"destroyed", "destroy", api.Unit{Name: "web.service"}, "done: pin:destroyed web.service"},
		{"destroyed by another", "start", at("gone"), "exit 1: pin:destroyed-meanwhile web.service"},
		{"stopped by another", "start", api.Unit{Name: "web.service", Known: true, Target: "loaded", Generation: 4, Who: "ann"}, "exit 1: pin:stopped-meanwhile web.service ann loaded"},
		{"started by another, too", "load", api.Unit{Name: "web.service", Known: true, Target: "launched", Generation: 4}, "waiting for pin:placement"},
		{"submitted again", "destroy", api.Unit{Name: "web.service", Known: true, Target: "inactive", Generation: 4, Who: "ann"}, "exit 1: pin:submitted-meanwhile web.service ann"},
		{"destroyed and submitted again", "destroy seen", api.Unit{Name: "web.service", Known: true, Target: "inactive", Generation: 1}, "done: pin:destroyed web.service"},
		{"destroyed and submitted again by another", "start seen", api.Unit{Name: "web.service", Known: true, Target: "inactive", Generation: 1}, "exit 1: pin:replaced-meanwhile web.service"},
	} {
		verb, seen := strings.CutSuffix(tt.verb, " seen")
		g := Goal{Verb: Verb(verb), Name: "web.service", Generation: 3, Seen: seen}
		if got := say(g.Evaluate(tt.unit)); !golden.Equal(t, got, tt.want) {
			t.Errorf("%s: %s\ngot  %s\nwant %s", tt.name, tt.verb, got, tt.want)
		}
	}
}

func TestJudgeMove(t *testing.T) {
	g := Goal{Verb: "move", Name: "web.service", Generation: 3, To: apitest.M2, Revision: 7}
	at := func(revision registry.Revision, states ...api.UnitState) api.Unit {
		return api.Unit{Name: "web.service", Known: true, Target: "launched", Generation: 3, Revision: revision, States: states}
	}
	wishing := func(u api.Unit, to registry.MachineID, declined ...string) api.Unit {
		u.Wish = &api.Wish{Machine: to, Hostname: "host-" + string(to[:1]), Who: "ann", Declined: declined}
		return u
	}
	kept := wishing(at(7, on(apitest.M1, "launched", "active")), apitest.M2)
	kept.Pending = &api.Pending{Text: "it should leave m1, but MinAvailable=2 keeps it for now: 2 of 3 of web@.service are active",
		Blocker: "MinAvailable=2 keeps it for now: 2 of 3 of web@.service are active", Refusals: []api.Refusal{{Rule: registry.RuleMinAvailable}}}
	const noRoom = "no-data(lacks the room)"
	refusing := on(apitest.M2, "gone", "inactive")
	refusing.Reason = noRoom
	returned := on(apitest.M1, "launched", "active")
	returned.FirstRefusal = &api.MachineRefusal{Machine: apitest.M2, Address: refusing.Address, Reason: noRoom}
	const refused = "exit 1: move web.service: 22222222... has refused it: lacks the room; see clusterctl status web.service"
	gone := at(7)
	gone.Target, gone.Who = "gone", "ann"
	for _, tt := range []struct {
		name string
		unit api.Unit
		want string
	}{
		{"the wish is not seen yet", at(6, on(apitest.M1, "launched", "active")), "waiting for pin:change"},
		{"not decided", wishing(at(7, on(apitest.M1, "launched", "active")), apitest.M2), "waiting for pin:engine"},
		{"declined", wishing(at(8, on(apitest.M1, "launched", "active")), apitest.M2, "is cordoned", "runs the conflicting db.service"),
			"exit 6: pin:declined web.service host-2 cordoned db.service"},
		{"kept for now", kept, "waiting for MinAvailable=2 keeps it for now: 2 of 3 of web@.service are active"},
		{"another wish", wishing(at(8, on(apitest.M1, "launched", "active")), apitest.M1), "exit 1: pin:another-wish web.service ann host-1"},
		{"on its way", at(8, on(apitest.M1, "gone", "active"), on(apitest.M2, "launched", "")), "waiting for 22222222...: pin:not-begun"},
		{"still stopping where it was", at(8, on(apitest.M1, "gone", "deactivating"), on(apitest.M2, "launched", "active")),
			"waiting for 11111111...: deactivating; 22222222...: active"},
		{"there", at(8, on(apitest.M2, "launched", "active")), "done: pin:moved web.service 22222222..."},
		{"it fails there", at(8, on(apitest.M2, "launched", "failed")), "exit 1: pin:failed web.service 22222222... failed"},
		{"the machine refuses it", at(8, refusing), refused},
		{"it is back after a refusal", at(8, returned), refused},
		{"someone changed it", at(8, on(apitest.M1, "launched", "active")), "exit 1: pin:went-elsewhere web.service 11111111..."},
		{"destroyed", gone, "exit 1: pin:destroyed-meanwhile web.service ann"},
	} {
		if got := say(g.Evaluate(tt.unit)); !golden.Equal(t, got, tt.want) {
			t.Errorf("%s: got\n%s\nwant\n%s", tt.name, got, tt.want)
		}
	}
}

func TestJudgeLeaving(t *testing.T) {
	at := func(target, blocker, rule, detail string, states ...api.UnitState) api.Unit {
		u := api.Unit{Name: "web.service", Known: true, Target: target, Generation: 3, States: states}
		if blocker != "" {
			u.Pending = &api.Pending{Text: "it should leave m1, but it can't", Blocker: blocker, Refusals: []api.Refusal{{Rule: rule, Detail: detail}}}
		}
		return u
	}
	for _, tt := range []struct {
		name string
		unit api.Unit
		want string
	}{
		{"not decided", at("launched", "", "", "", on(apitest.M1, "launched", "active")), "waits for pin:engine"},
		{"its machine is silent", at("launched", "", "", "",
			apitest.With(on(apitest.M1, "launched", "active"), func(s *api.UnitState) {
				s.MachineIs = "silent"
			})), "can't leave for now: pin:silent 11111111... silent"},
		{"nowhere to go", at("launched", "no machine fits: is cordoned (m2)", "cordon", "is cordoned", on(apitest.M1, "launched", "active")), "can't leave: no machine fits: is cordoned (m2)"},
		{"pinned", at("launched", "it is pinned by MachineID=m1", "machine-id", "is not MachineID=m1",
			on(apitest.M1, "launched", "active")), "can't leave: it is pinned by MachineID=m1"},
		{"kept for now", at("launched", "MinAvailable=2 keeps it for now", registry.RuleMinAvailable, "", on(apitest.M1, "launched", "active")), "can't leave for now: MinAvailable=2 keeps it for now"},
		{"too few", at("launched", "MinAvailable=2 keeps it", registry.RuleTooFew, "", on(apitest.M1, "launched", "active")), "can't leave: MinAvailable=2 keeps it"},
		{"stopping", at("launched", "", "", "", on(apitest.M1, "gone", "deactivating"),
			on(apitest.M2, "launched", "activating")),
			"waits for 11111111...: deactivating"},
		{"starting elsewhere", at("launched", "", "", "", on(apitest.M2, "launched", "activating")), "waits for 22222222...: activating"},
		{"elsewhere", at("launched", "", "", "", on(apitest.M2, "launched", "active")), "left to 22222222..."},
		{"loaded elsewhere", at("loaded", "", "", "", on(apitest.M2, "loaded", "inactive")), "left to 22222222..."},
		{"fails there", at("launched", "", "", "", on(apitest.M2, "launched", "failed")), "left to 22222222..., pin:failed web.service failed"},
		{"unloaded meanwhile", at("inactive", "", "", ""), "left to nowhere"},
		{"destroyed meanwhile", api.Unit{Name: "web.service"}, "left to nowhere"},
	} {
		l := EvaluateLeaving(tt.unit, func(m registry.MachineID) bool { return m == apitest.M1 })
		got := "waits for " + l.Waiting
		switch {
		case l.Blocked != "" && l.Firm:
			got = "can't leave: " + l.Blocked
		case l.Blocked != "":
			got = "can't leave for now: " + l.Blocked
		case l.Left && l.To == "":
			got = "left to nowhere"
		case l.Left && l.Failed != "":
			got = "left to " + l.To + ", " + l.Failed
		case l.Left:
			got = "left to " + l.To
		}
		if !golden.Equal(t, got, tt.want) {
			t.Errorf("%s: got\n%s\nwant\n%s", tt.name, got, tt.want)
		}
	}
}

func on(m registry.MachineID, assigned, active string) api.UnitState {
	return apitest.With(apitest.State(m, assigned, active, active, 3), func(s *api.UnitState) {
		if m == apitest.M2 {
			s.Address = "10.0.0.2"
		}
	})
}

// TestGoalOfAnUpdate: a new version that started isn't good yet.
func TestGoalOfAnUpdate(t *testing.T) {
	at := func(r *api.Rollout, states ...api.UnitState) api.Unit {
		return api.Unit{Name: "web.service", Known: true, Target: "launched", Generation: 3, Version: 7, Rollout: r, States: states}
	}
	old := apitest.With(apitest.State(apitest.M1, "launched", "active", "running", 2), func(s *api.UnitState) { s.Generation = 2 })
	changing := &api.Rollout{Generation: 3}
	for _, tt := range []struct {
		name string
		unit api.Unit
		want string
	}{
		{"it waits for others", at(changing, old), "waiting for pin:its-turn m1"},
		{"it runs", at(changing, apitest.State(apitest.M1, "launched", "active", "running", 3)), "waiting for m1: active (running), pin:settling"},
		{"it ended, which the engine judges", at(changing, apitest.State(apitest.M1, "launched", "failed", "failed", 3)), "waiting for m1: failed"},
		{"it has settled", at(nil, apitest.State(apitest.M1, "launched", "active", "running", 3)), "done: pin:launched web.service launched m1 7"},
		{"a global unit is at the second machine", at(changing, apitest.State(apitest.M1, "launched", "active", "running", 3), apitest.With(apitest.State(apitest.M2, "launched", "", "", 0), func(s *api.UnitState) { s.Generation = 2 })),
			"waiting for m1: active (running)"},
		{"a job had its run", func() api.Unit {
			u := at(changing, apitest.State(apitest.M1, "launched", "inactive", "dead", 3))
			u.Finished = true
			return u
		}(), "done: pin:launched web.service launched m1 7"},
	} {
		for i := range tt.unit.States {
			tt.unit.States[i].Hostname = map[bool]string{true: "m1", false: "m2"}[tt.unit.States[i].Machine == apitest.M1]
		}
		if got := say(Goal{Verb: "start", Applied: true, Name: "web.service", Generation: 3}.Evaluate(tt.unit)); !golden.Equal(t, got, tt.want) {
			t.Errorf("%s:\ngot  %s\nwant %s", tt.name, got, tt.want)
		}
	}
}
