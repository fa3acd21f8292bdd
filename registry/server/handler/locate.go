package handler

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
)

// LocalUnit is the name of the unit in the path of a call about this machine's units.
func (r *Request) LocalUnit(e *control.Env) (unit.Name, error) {
	if e.Local == nil {
		return "", control.RunsNothing()
	}
	return r.UnitName()
}

// Located is the unit in a call's path, with the machines to ask about it.
type Located struct {
	api.Unit
	Snapshot *status.Snapshot
	// On is the machine that the caller chose, else all that the unit is assigned to, else all
	// that report it.
	On []api.UnitState
}

// Locate finds the unit that a call is about.
func (r *Request) Locate(e *control.Env) (*Located, error) {
	p, err := e.Recent(r.Context())
	if err != nil {
		return nil, err
	}
	name := unit.Name(r.PathValue("unit"))
	u, ok := unitstatus.Of(p).Get(name)
	if !ok {
		return nil, status.UnknownUnit(name)
	}
	on := u.States
	if text := r.URL.Query().Get("machine"); text != "" {
		chosen, err := p.Find(text)
		if err != nil {
			return nil, err
		}
		if on = slices.DeleteFunc(slices.Clone(on), func(s api.UnitState) bool { return s.Machine != chosen }); len(on) == 0 {
			return nil, api.NotFound("%s: it is not on machine %s; %s", name, p.CalledUniquely(chosen), WhereIs(u))
		}
	}
	unassigned := func(s api.UnitState) bool { return s.Assigned != api.TargetLoaded && s.Assigned != api.TargetLaunched }
	if assigned := slices.DeleteFunc(slices.Clone(on), unassigned); len(assigned) > 0 {
		on = assigned
	}
	return &Located{Unit: u, Snapshot: p, On: on}, nil
}

// LocateOne is Locate for a call that needs exactly one machine. Its errors begin with verb.
func (r *Request) LocateOne(e *control.Env, verb string) (*Located, error) {
	u, err := r.Locate(e)
	switch {
	case err != nil:
		return nil, err
	case len(u.On) == 0:
		return nil, api.Conflict("%s %s: %s", verb, u.Name, WhereIs(u.Unit))
	case len(u.On) > 1:
		return nil, api.BadRequest("%s %s: %s; choose one with --machine", verb, u.Name, WhereIs(u.Unit))
	}
	return u, nil
}

// WhereIs says which machines a unit is on.
func WhereIs(u api.Unit) string {
	if len(u.States) == 0 {
		text := "it is on no machine"
		if u.Target != "" {
			text += ", its target is " + u.Target
		}
		if u.Overlay {
			text += ": it is an overlay network, and no member is placed"
		}
		if u.Pending != nil {
			text += ": " + u.Pending.Text
		}
		return text
	}
	words := make([]string, len(u.States))
	for i, s := range u.States {
		words[i] = s.Called()
	}
	return "it is on " + strings.Join(words, ", ")
}
