package simulation

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// Planner validates a scenario or a request to explain a unit, and completes it from the cluster's records.
type Planner struct{ *status.Snapshot }

// Of returns the [Planner] of a snapshot.
func Of(p *status.Snapshot) Planner { return Planner{p} }

// Foresee says how machines would be, by the rules that a real change has.
func (p Planner) Foresee(scenario api.Scenario) (api.Foreseen, error) {
	f := api.Foreseen{Lose: scenario.Lose, RemoveMachines: scenario.RemoveMachines, Rebalance: scenario.Rebalance}
	if f.Rebalance && len(f.Lose)+len(f.RemoveMachines)+len(scenario.Settings)+len(scenario.Add)+len(scenario.Remove) > 0 {
		return f, api.BadRequest("simulate: rebalance can't be combined with other changes; ask for it alone")
	}
	for m, change := range scenario.Settings {
		rec, ok := p.View.Get(registry.MachineKey(m))
		if !ok {
			return f, api.NoSuchMachine.Errorf("machine %s: no such machine; see clusterctl list-machines", m)
		}
		_, op, err := p.PlanSettings(string(m), change)
		if err != nil {
			return f, err
		}
		record, err := registry.Decode[registry.Machine](rec)
		if err != nil {
			return f, api.Conflict("simulate: %v", err)
		}
		settings := &registry.Settings{}
		if err := proto.Unmarshal(op.Value, settings); err != nil {
			return f, api.Conflict("simulate: %v", err)
		}
		_, control := p.View.Get(registry.MemberKey(m))
		f.Machines = append(f.Machines, api.ForeseenMachine{
			Machine: m, Cordon: settings.GetCordon(), Drain: settings.GetDrain(), Metadata: registry.WithControl(registry.Selectable(record, settings), control),
		})
	}
	return f, p.planUnits(scenario, &f)
}

// planUnits finds the files of units that would run, and checks that the units
// that would be removed exist.
func (p Planner) planUnits(scenario api.Scenario, f *api.Foreseen) error {
	if len(scenario.Add)+len(scenario.Remove) > api.ChangesMax {
		return api.BadRequest("simulate: %d units at once; give at most %d", len(scenario.Add)+len(scenario.Remove), api.ChangesMax)
	}
	for _, name := range scenario.Remove {
		if _, ok := p.View.Get(registry.UnitKey(name)); !ok {
			return api.NoSuchUnit.Errorf("simulate: %s is not in the cluster store, so it can't be removed", name)
		}
	}
	f.Remove, f.Add = scenario.Remove, slices.Grow(f.Add, len(scenario.Add))
	files := newScenarioFiles(scenario.Files)
	for _, add := range scenario.Add {
		if full, err := unit.ParseName(string(add.Unit)); err != nil || full != add.Unit || add.Unit.IsTemplate() {
			return api.BadRequest("simulate: %q is not a unit that could run; give a full name, such as web.service or web@1.service", add.Unit)
		}
		to, err := p.planUnit(add, files)
		if err != nil {
			return err
		}
		if scenario.Set != "" {
			to.Set = scenario.Set
		}
		f.Add = append(f.Add, to)
	}
	return nil
}

// scenarioFiles reads and checks each file once, however many units have it.
type scenarioFiles struct {
	sent, stored map[unit.Hash][]byte
	systemd      map[unit.Hash]int // the oldest that supports a sent file
}

func newScenarioFiles(sent map[unit.Hash][]byte) scenarioFiles {
	return scenarioFiles{sent, map[unit.Hash][]byte{}, map[unit.Hash]int{}}
}

func (p Planner) planUnit(add api.Addition, files scenarioFiles) (api.ForeseenUnit, error) {
	to := api.ForeseenUnit{Name: add.Unit}
	names := []unit.Name{add.Unit}
	if template, ok := add.Unit.Template(); ok {
		names = append(names, template)
	}
	var has *registry.Unit
	for _, name := range names {
		rec, ok := p.View.Get(registry.UnitKey(name))
		if !ok {
			continue
		}
		u, err := registry.Decode[registry.Unit](rec)
		if err != nil {
			return to, api.Conflict("simulate: %v; submit %s again", err, name)
		}
		if u.Target != registry.Target_GONE {
			to.Changed = name == add.Unit && add.File != "" && unit.Hash(u.File) != add.File
			has = u
			to.Set = u.Set
			break
		}
	}
	switch {
	case add.File == "" && has == nil:
		return to, status.UnknownUnit(add.Unit)
	case add.File == "" || has != nil && unit.Hash(has.File) == add.File:
		hash := unit.Hash(has.File)
		if files.stored[hash] == nil {
			files.stored[hash] = p.View.File(hash)
		}
		if to.File, to.Systemd = files.stored[hash], int(has.NeedsSystemd); to.File == nil {
			return to, api.Conflict("simulate: the file %s of %s is not in the cluster store; submit it again", hash.Short(), add.Unit)
		}
		return to, nil
	}
	src, sent := files.sent[add.File]
	if _, checked := files.systemd[add.File]; !checked {
		if !sent || unit.HashOf(src) != add.File {
			return to, api.BadRequest("simulate: the content of %s's file %s is missing from the request; send it again", add.Unit, add.File.Short())
		}
		parsed, err := unit.Parse(string(add.Unit), src)
		if err != nil {
			return to, api.BadRequest("%v", err)
		}
		files.systemd[add.File] = container.Needs(add.Unit, parsed) // for all its units, as in a real change
	}
	to.File, to.Systemd = src, files.systemd[add.File]
	return to, nil
}

// Explain says why a unit is where it is, or where it would be. It asks an engine for the
// reasons. It passes nil for a unit that is to run with the file that the cluster has, and
// otherwise a file and the oldest systemd that supports it.
func (p Planner) Explain(
	in api.ExplainRequest, ask func(file []byte, systemd int) (api.Explanation, error),
) (e api.Explanation, err error) {
	if full, err := unit.ParseName(string(in.Unit)); err != nil || full != in.Unit {
		return e, api.BadRequest("explain: unit name %q is not a full name, such as web.service", in.Unit)
	}
	if in.Unit.IsTemplate() {
		return e, api.BadRequest("explain: %s is a template; name an instance, such as %s", in.Unit, in.Unit.InstanceOf("1"))
	}
	systemd := 0
	if len(in.File) == 0 {
		if in.File, systemd, err = p.fileToExplain(in.Unit); err != nil {
			return e, err
		}
	} else {
		systemd = p.systemdFor(in.Unit, in.File)
	}
	if e, err = ask(in.File, systemd); err != nil {
		return e, err
	}
	wanted := in.File == nil
	e.Wanted = wanted
	if waits := unitstatus.Of(p.Snapshot).Pending(in.Unit); wanted && !e.Pending && waits != nil {
		e.Waits = waits.Text
	}
	e.Unhealthy = p.healthProblems(in.Unit)
	return e, nil
}

// systemdFor is the oldest systemd that a unit would be placed on with a file, as simulate has
// it. A file with a setting that no known systemd has is explained as with --allow-unknown.
func (p Planner) systemdFor(name unit.Name, src []byte) int {
	hash := unit.HashOf(src)
	would, err := p.planUnit(api.Addition{Unit: name, File: hash}, newScenarioFiles(map[unit.Hash][]byte{hash: src}))
	if err != nil || would.Systemd > unit.Newest { // the engine says what is wrong with a file
		return 0
	}
	return would.Systemd
}

// healthProblems returns the reasons why a unit is unhealthy where it runs.
func (p Planner) healthProblems(name unit.Name) (list []api.Ailment) {
	u, _ := unitstatus.Of(p.Snapshot).Get(name)
	for _, s := range u.States {
		if s.HealthReason != "" {
			list = append(list, api.Ailment{MachineName: api.MachineName{Machine: s.Machine, Hostname: s.Hostname}, Why: s.HealthReason})
		}
	}
	return list
}

// fileToExplain returns the file of a unit that is not to run now, and the systemd that it
// needs. It returns no file for a unit that is to run, because the engine knows that file.
func (p Planner) fileToExplain(name unit.Name) (src []byte, systemd int, err error) {
	rec, ok := p.View.Get(registry.UnitKey(name))
	if !ok {
		return nil, 0, api.NoSuchUnit.Errorf("explain: no unit %s; submit it first, or give its file: clusterctl explain ./%s", name, name)
	}
	u, err := registry.Decode[registry.Unit](rec)
	if err != nil {
		return nil, 0, api.Conflict("explain %s: %v", name, err)
	}
	if u.Target == registry.Target_LOADED || u.Target == registry.Target_LAUNCHED {
		return nil, 0, nil
	}
	file, ok := p.View.Get(registry.FileKey(unit.Hash(u.File)))
	if !ok {
		return nil, 0, api.Conflict("explain %s: its file %s is not in the cluster store; submit it again", name, unit.Hash(u.File).Short())
	}
	return file.Value, int(u.NeedsSystemd), nil
}
