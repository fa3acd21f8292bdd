package server

import (
	"context"
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// A scenario reaches the engine as machines would be, by the rules that a
// real change has, and changes nothing.
func TestSimulate(t *testing.T) {
	r := newRig(t) // alpha says disk=ssd
	yes, no := true, false
	r.put(registry.SettingsKey(machineA), &registry.Settings{Cordon: true, Metadata: map[string]string{"rack": "7"}})
	if _, err := r.client.Simulate(r.ctx, api.Scenario{}); api.ExitCode(err) != api.ExitNoAnswer {
		t.Errorf("without an engine: %v", err)
	}
	var seen api.Foreseen
	r.control.Foresee = func(_ context.Context, f api.Foreseen) (api.Prospect, error) {
		seen = f
		return api.Prospect{Moves: []api.Move{{Unit: "a.service", From: []registry.MachineID{machineA}}}, Pending: []api.WouldDefer{{Unit: "a.service", Text: "no machine fits"}}}, nil
	}
	r.reconfigure()
	change := api.SettingsChange{Drain: &yes, Cordon: &no, Metadata: map[string]string{"gpu": "1"}, Reset: []string{"rack"}}
	p, err := r.client.Simulate(r.ctx, api.Scenario{Lose: []registry.MachineID{machineB}, Settings: map[registry.MachineID]api.SettingsChange{machineA: change}})
	if got := fmt.Sprint(p, err); got != "{[{a.service ["+string(machineA)+"] []  [] [] }] [{a.service false no machine fits false []}] [] [] map[] [] false []} <nil>" {
		t.Errorf("prospect: %s", got)
	}
	const metadata = "disk:ssd gpu:1 hostname:alpha one-offs:yes route-confirm:yes route-options:yes volume-subpaths:yes"
	want := fmt.Sprintf("{[%s] [{%s false true map[%s]}] [] [] [] false map[]}", machineB, machineA, metadata)
	if got := fmt.Sprint(seen); got != want {
		t.Errorf("the engine was asked of %s", got)
	}
	list, err := r.client.Machines(r.ctx)
	if err != nil || list.Machines[0].Drain || list.Machines[0].Metadata["rack"] != "7" {
		t.Errorf("it changed alpha: %+v, %v", list.Machines[0], err)
	}
	for name, s := range map[string]api.Scenario{
		"no such machine": {Settings: map[registry.MachineID]api.SettingsChange{machineC: {}}},
		"a bad key":       {Settings: map[registry.MachineID]api.SettingsChange{machineA: {Unset: []string{"hostname"}}}},
	} {
		if _, err := r.client.Simulate(r.ctx, s); api.ExitCode(err) != api.ExitUnknown && api.ExitCode(err) != api.ExitUsage {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Units that would run come to the engine with their files: those sent along,
// the cluster's own, or their templates'.
func TestSimulateUnits(t *testing.T) {
	r := newRig(t)
	r.mustSubmit(web, "launched", "web.service")
	r.mustSubmit(web, "", "web@.service")
	var seen api.Foreseen
	r.control.Foresee = func(_ context.Context, f api.Foreseen) (api.Prospect, error) {
		seen = f
		return api.Prospect{}, nil
	}
	r.reconfigure()
	other := web + "MemoryMax=1G\n"
	hash := unit.HashOf([]byte(other))
	files := map[unit.Hash][]byte{hash: []byte(other)}
	if _, err := r.client.Simulate(r.ctx, api.Scenario{Files: files, Remove: []unit.Name{"web@.service"}, Add: []api.Addition{
		{Unit: "new.service", File: hash}, {Unit: "web@7.service"}, {Unit: "web.service"}, {Unit: "web.service", File: hash}}}); err != nil {
		t.Fatal(err)
	}
	got := ""
	for _, u := range seen.Add {
		got += fmt.Sprintf("%s %s %v; ", u.Name, unit.HashOf(u.File).Short(), u.Changed)
	}
	old, now := unit.HashOf([]byte(web)).Short(), hash.Short()
	want := fmt.Sprintf("new.service %s false; web@7.service %s false; web.service %s false; web.service %s true; ", now, old, old, now)
	if got != want || fmt.Sprint(seen.Remove) != "[web@.service]" {
		t.Errorf("got %s without %v\nwant %s", got, seen.Remove, want)
	}
	for name, tt := range map[string]struct {
		s    api.Scenario
		exit int
	}{
		"an unknown unit":       {api.Scenario{Add: []api.Addition{{Unit: "none.service"}}}, api.ExitUnknown},
		"an unknown one to go":  {api.Scenario{Remove: []unit.Name{"none.service"}}, api.ExitUnknown},
		"a template":            {api.Scenario{Add: []api.Addition{{Unit: "web@.service"}}}, api.ExitUsage},
		"a file left at home":   {api.Scenario{Add: []api.Addition{{Unit: "new.service", File: hash}}}, api.ExitUsage},
		"a file of another sum": {api.Scenario{Files: map[unit.Hash][]byte{hash: []byte(web)}, Add: []api.Addition{{Unit: "new.service", File: hash}}}, api.ExitUsage},
	} {
		if _, err := r.client.Simulate(r.ctx, tt.s); api.ExitCode(err) != tt.exit {
			t.Errorf("%s: %v", name, err)
		}
	}
}
