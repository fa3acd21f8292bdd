package fleetv1

import (
	"cmp"
	"github.com/clusterd/clusterd/unit"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// Unit is a unit the cluster knows.
type Unit struct {
	Name         string   `json:"name,omitempty"`
	Options      []Option `json:"options,omitempty"`
	DesiredState string   `json:"desiredState,omitempty"` // inactive, loaded, launched
	CurrentState string   `json:"currentState,omitempty"` // the same
	MachineID    string   `json:"machineID,omitempty"`
}

// UnitPage is a part of the list of units.
type UnitPage struct {
	Units         []Unit `json:"units"`
	NextPageToken string `json:"nextPageToken,omitempty"`
}

// Has says whether fleet's clients see a unit: one that is being destroyed is gone to them.
func Has(u api.Unit) bool { return u.Known && u.Target != api.TargetGone }

// UnitOf is a unit with the text of its file.
func UnitOf(u api.Unit, text []byte) Unit {
	out := Unit{Name: string(u.Name), Options: Options(text), DesiredState: u.Target, CurrentState: current(u)}
	if i := slices.IndexFunc(u.States, assigned); i >= 0 && !u.Global {
		out.MachineID = string(u.States[i].Machine)
	}
	return out
}

func assigned(s api.UnitState) bool {
	return s.Assigned == api.TargetLoaded || s.Assigned == api.TargetLaunched
}

// steps are the states of a unit, from nothing to all.
var steps = []string{api.TargetInactive, api.TargetLoaded, api.TargetLaunched}

// current is how far a unit is: what the machines have done, not how the program is
// doing. With several copies, the least advanced one counts.
func current(u api.Unit) string {
	if u.Finished && u.Target == api.TargetLaunched {
		return api.TargetLaunched
	}
	least := len(steps)
	for _, s := range u.States {
		if assigned(s) {
			least = min(least, slices.Index(steps, currentThere(s)))
		}
	}
	switch {
	case least == len(steps) && len(u.States) > 0:
		return api.TargetLoaded // and leaving
	case least == len(steps), u.Target == api.TargetInactive && steps[least] == api.TargetLoaded:
		return api.TargetInactive // though its file may stay where others require it
	}
	return steps[least]
}

func currentThere(s api.UnitState) string {
	done := s.Done >= s.Generation
	switch {
	case s.MachineIs == api.StateSilent:
		return s.Assigned // as far as is known
	case !s.Reported || s.Load != "loaded" && !done:
		return api.TargetInactive
	case s.Assigned == api.TargetLaunched && (done || s.Active != "deactivating" && runs(s)), s.Assigned == api.TargetLoaded && runs(s):
		return api.TargetLaunched
	}
	return api.TargetLoaded
}

func runs(s api.UnitState) bool {
	return s.Active != "" && s.Active != "inactive" && s.Active != "failed"
}

// stopShows is how long a unit that a fleet client stopped is still shown as launched to a
// client that asks for this unit alone. fleetctl restart stops a unit, waits until it is
// launched, and only then starts it again: fleet took about that long to notice the stop.
const stopShows = 2 * time.Second

// Alone returns u as shown to a client that asks for this unit alone; known is
// what the cluster knows of it.
func (u Unit) Alone(known api.Unit, now time.Time) Unit {
	if known.Why == registry.WhyFleetStop && now.Sub(known.Changed) < stopShows && u.CurrentState == api.TargetLoaded {
		u.CurrentState = api.TargetLaunched
	}
	return u
}

// Put is what the PUT of a unit asks of the cluster, where has is the unit's current
// state; texts are those of its file and of its template's. made is false when only its
// state changes.
func Put(wanted Unit, has api.Unit, texts ...[]byte) (request api.Apply, made bool, err error) {
	if wanted.DesiredState != "" && !slices.Contains(steps, wanted.DesiredState) {
		return request, false, api.BadRequest("%s: desiredState %q: it is inactive, loaded or launched", has.Name, wanted.DesiredState)
	}
	// A new text without a state is to be inactive: fleetctl --replace waits for that.
	change := api.Change{Name: has.Name, Target: cmp.Or(wanted.DesiredState, api.TargetInactive)}
	text, err := textOf(wanted.Options, texts)
	if err != nil {
		return request, false, err
	}
	known, hash := Has(has), unit.HashOf(text)
	switch {
	case !known && len(wanted.Options) == 0:
		return request, false, api.Conflict("%s: the cluster doesn't know it, and no options are given to create it from", has.Name)
	case !known || len(wanted.Options) > 0 && hash != has.Hash:
		change.File, change.Replace = hash, true
		// fleet also accepted what systemd would ignore.
		return api.Apply{Changes: []api.Change{change}, Files: map[unit.Hash][]byte{hash: text}, AllowUnknown: true}, true, nil
	case wanted.DesiredState == "":
		return request, false, api.Conflict("%s: the cluster has it with these options; give a desiredState to change that", has.Name)
	}
	change.Existing = true
	// Stopped and started again so quickly that its machine hasn't stopped it: that is a restart.
	change.Restart = has.Target == api.TargetLoaded && change.Target == api.TargetLaunched && slices.ContainsFunc(has.States, runs)
	request.Changes = []api.Change{change}
	if has.Target == api.TargetLaunched && change.Target == api.TargetLoaded {
		request.Why = registry.WhyFleetStop
	}
	return request, false, nil
}

// textOf is the unit file of options: the first of the texts that has them, with its
// comments, else one that is made of them.
func textOf(options []Option, texts [][]byte) ([]byte, error) {
	made, err := Text(options)
	if err != nil {
		return nil, err
	}
	for _, text := range texts {
		if text != nil && slices.Equal(Options(made), Options(text)) {
			return text, nil
		}
	}
	return made, nil
}
