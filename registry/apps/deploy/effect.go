package deploy

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// Effect is what a step does to a running unit.
type Effect int

const (
	NoEffect     Effect = iota // the unit is not running, or is not affected
	Restarts                   // with its new text
	RestartsWith               // unchanged, because it requires a unit that restarts
	KeepsRunning               // its new text means the same to machines
	Moves                      // the same, but it asks for another machine
	MayMove                    // KeepsRunning or Moves: the cluster could not be asked
	Unplaceable                // no machine takes the new text
)

// Explanation puts the step's effect into words; empty if there is none.
func (s Step) Explanation() string {
	return [...]string{
		Restarts:     "restarts",
		RestartsWith: "with " + string(s.With),
		KeepsRunning: "not restarted",
		Moves:        "moves",
		MayMove:      "not restarted, unless it has to move",
		Unplaceable:  "fails, and the present version stays: " + s.Reason,
	}[s.Effect]
}

// markRestarts finds the running units that restart: those that get a new text, and those
// that require one of them.
func (p Plan) markRestarts(known map[unit.Name]api.Unit) {
	var restarting []unit.Name
	unchanged := map[unit.Name]*Step{}
	on := map[registry.MachineID][]unit.Name{}
	for i, s := range p {
		switch u := known[s.Name]; {
		case u.Target != api.TargetLaunched || !Runs(u):
		case s.Action == Replace && s.alike:
			p[i].Effect = KeepsRunning
		case s.Action == Replace:
			p[i].Effect, restarting = Restarts, append(restarting, s.Name)
		case s.Action == Keep:
			unchanged[s.Name] = &p[i]
			for _, state := range u.States {
				on[state.Machine] = append(on[state.Machine], s.Name)
			}
		}
	}
	for _, d := range Dependents(restarting, Placed{
		Machines: func(name unit.Name) (all []registry.MachineID) {
			for _, s := range known[name].States {
				all = append(all, s.Machine)
			}
			return all
		},
		Units: func(m registry.MachineID) []unit.Name { return on[m] },
		StopsWith: func(name unit.Name) []unit.Name {
			l, err := container.Load(name, unchanged[name].Bytes)
			if err != nil {
				return nil
			}
			return l.File.StopsWith(name)
		},
	}) {
		unchanged[d.Name].Effect, unchanged[d.Name].With = RestartsWith, d.With
	}
}

// Placed tells [Dependents] where running units are, and what they require.
type Placed struct {
	Machines  func(unit.Name) []registry.MachineID
	Units     func(registry.MachineID) []unit.Name // without the units that a request changes itself
	StopsWith func(unit.Name) []unit.Name
}

// Dependent is a unit that systemd stops or restarts together with another.
type Dependent struct{ Name, With unit.Name }

// RestartNote is the API's note about a dependent that restarts.
func (d Dependent) RestartNote() string {
	return string(d.Name) + ": it restarts along with " + string(d.With)
}

// Dependents returns the units that stop when the given ones do: those on the same machine
// that require one of them, directly or not. Each comes after the unit that takes it along.
// Only the machines concerned are looked at, since a cluster has far more units than those.
func Dependents(stopping []unit.Name, placed Placed) []Dependent {
	requiredBy := map[registry.MachineID]map[unit.Name][]unit.Name{}
	var all []Dependent
	found := map[unit.Name]bool{}
	for queue := slices.Clone(stopping); len(queue) > 0; queue = queue[1:] {
		first := len(all)
		for _, m := range placed.Machines(queue[0]) {
			if requiredBy[m] == nil {
				requiredBy[m] = map[unit.Name][]unit.Name{}
				for _, name := range placed.Units(m) {
					for _, other := range placed.StopsWith(name) {
						requiredBy[m][other] = append(requiredBy[m][other], name)
					}
				}
			}
			for _, name := range requiredBy[m][queue[0]] {
				if !found[name] {
					found[name], all = true, append(all, Dependent{name, queue[0]})
				}
			}
		}
		slices.SortFunc(all[first:], func(a, b Dependent) int { return cmp.Compare(a.Name, b.Name) })
		for _, d := range all[first:] {
			queue = append(queue, d.Name)
		}
	}
	return all
}

// Scenario returns what to simulate to learn which changed units would move, and which fit
// nowhere; see [Plan.Foresee]. It has no additions if there is nothing to learn.
func (p Plan) Scenario() api.Scenario {
	scenario := api.Scenario{Files: map[unit.Hash][]byte{}}
	for _, s := range p {
		if s.Action == Remove {
			scenario.Remove = append(scenario.Remove, s.Name)
		}
		// Of instances that restart, one stands for all.
		if s.Effect == KeepsRunning || s.Effect == Restarts && scenario.Files[s.Hash] == nil {
			scenario.Files[s.Hash] = s.Bytes
			scenario.Add = append(scenario.Add, api.Addition{Unit: s.Name, File: s.Hash})
		}
	}
	return scenario
}

// Foresee corrects the effects by the answer to the plan's scenario; nil if there was none.
func (p Plan) Foresee(prospect *api.Prospect) {
	steps := map[unit.Name]*Step{}
	for _, add := range p.Scenario().Add {
		steps[add.Unit] = nil
	}
	for i, s := range p {
		if _, asked := steps[s.Name]; asked {
			steps[s.Name] = &p[i]
		}
		if prospect == nil && s.Effect == KeepsRunning {
			p[i].Effect = MayMove
		}
	}
	if prospect == nil {
		return
	}
	for _, m := range prospect.Moves {
		if s := steps[m.Unit]; s != nil && s.Effect == KeepsRunning {
			s.Effect = Moves
		}
	}
	for _, u := range prospect.Pending {
		if s := steps[u.Unit]; s != nil && !u.Before {
			s.Effect, s.Reason = Unplaceable, u.Text
		}
	}
}
