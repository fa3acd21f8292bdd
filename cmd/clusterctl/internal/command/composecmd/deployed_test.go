package composecmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

func TestReplicasAreNumbered(t *testing.T) {
	on := func(host, assigned string) api.UnitState { return api.UnitState{Hostname: host, Assigned: assigned} }
	for _, c := range []struct {
		name, service, units string
		states               []api.UnitState
		want                 string
	}{
		{"instances, by number", "web", "p-web@.service p-web@10.service p-web@2.service", nil, "2 10"},
		{"scaled from one", "web", "p-web-2.service p-web.service", nil, "1 2"},
		{"a number in the service's name", "node-3", "p-node-3.service", nil, "1"},
		{"a timer is none", "job", "p-job.service p-job.timer", nil, "1"},
		{"global", "web", "p-web.service", []api.UnitState{on("a", "launched"), on("b", "launched")}, "1a 2b"},
		{"moving", "web", "p-web.service", []api.UnitState{on("a", "gone"), on("b", ""), on("c", "launched")}, "1c"},
	} {
		d := &deployed{project: &project{name: "p"}, units: map[string][]api.Unit{}}
		for name := range strings.FieldsSeq(c.units) {
			d.units[c.service] = append(d.units[c.service], api.Unit{Name: unit.Name(name), States: c.states})
		}
		var got []string
		for _, r := range d.replicas(c.service) {
			got = append(got, fmt.Sprint(r.index, r.on.Hostname))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %v, want %s", c.name, got, c.want)
		}
	}
}

func TestStatusInDockersWords(t *testing.T) {
	launched := api.Unit{Target: api.TargetLaunched}
	seen := func(active, sub, result string, exit int32) api.UnitState {
		return api.UnitState{Reported: true, Generation: 2, Done: 2, Active: active, Sub: sub, Result: result, ExitStatus: exit}
	}
	for want, r := range map[string]replica{
		"Up":                    {Unit: launched, on: seen("activating", "start", "", 0)},
		"Up (health: starting)": {Unit: launched, on: api.UnitState{Active: "active", Health: "starting"}},
		"Up (Paused)":           {Unit: launched, on: api.UnitState{Active: "active", Health: "healthy", Frozen: true}},
		"Restarting (2)":        {Unit: launched, on: seen("activating", "auto-restart", "exit-code", 2)},
		"Exited (0)":            {Unit: launched, on: seen("inactive", "dead", "success", 0)},
		"Exited (137)":          {Unit: launched, on: seen("failed", "failed", "signal", 9)},
		"Exited (1)":            {Unit: api.Unit{Target: api.TargetLaunched, Finished: true, Failure: "its machine died"}},
		"Unknown":               {Unit: launched, on: seen(api.Unknown, "running", "", 0)},
		"Pending":               {Unit: launched, on: api.UnitState{Reported: true, Active: "inactive", Generation: 3, Done: 2}},
		"Pending: no memory":    {Unit: api.Unit{Target: api.TargetLaunched, Pending: &api.Pending{Text: "no memory"}}},
		"Pending: waits for db": {Unit: launched, on: api.UnitState{Reported: true, Active: "inactive", Reason: "waits for db"}},
		"Created":               {Unit: api.Unit{Target: api.TargetInactive}},
	} {
		if got := r.status(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestExternalVolumeStaysUnderAnyName(t *testing.T) {
	for _, name := range []string{"p_store", "p_service.db.data"} {
		o := &compose.Outline{
			Services: []compose.Service{{Name: "db", Volumes: []string{"store"}}},
			Volumes:  []compose.Volume{{Key: "store", Name: "p_store"}},
		}
		d := &deployed{project: &project{Outline: o, name: "p"}}
		if !d.ownsVolume([]string{"db"}, name) {
			t.Errorf("%s stays", name)
		}
		if o.Volumes = append(o.Volumes, compose.Volume{Key: "twin", Name: name, Foreign: true}); d.ownsVolume([]string{"db"}, name) {
			t.Errorf("%s goes, though it is also external", name)
		}
	}
}

func TestStagesFollowIndirectDependencies(t *testing.T) {
	pr := &project{Outline: &compose.Outline{Services: []compose.Service{
		{Name: "api", Active: true, DependsOn: []string{"db", "optional"}},
		{Name: "db", Active: true},
		{Name: "optional"},
		{Name: "web", Active: true, DependsOn: []string{"api"}},
	}}}
	if got := fmt.Sprint(pr.stages([]string{"web", "db", "orphan"})); got != "[[db orphan] [] [web]]" {
		t.Errorf("stages: %s", got)
	}
	if got := fmt.Sprint(pr.withDependencies([]string{"web"})); got != "[db api web]" {
		t.Errorf("dependencies: %s", got)
	}
	if got := fmt.Sprint(pr.withDependents([]string{"db"}, func(s *compose.Service) []string { return s.DependsOn })); got != "[db api web]" {
		t.Errorf("dependents: %s", got)
	}
}
