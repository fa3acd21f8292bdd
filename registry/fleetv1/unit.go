package fleetv1

import (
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
