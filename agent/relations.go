package agent

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// relations is what a unit's file says about other units.
type relations struct {
	activates  unit.Name   // the service of a timer, socket or path
	requires   []unit.Name // it can't start without them
	wants      []unit.Name // it starts them, too
	boundTo    []unit.Name // it stops when one of them ends, for any reason
	stopsWith  []unit.Name
	wantedBy   []unit.Name
	requiredBy []unit.Name
	isJob      bool
}

// relationsIn reads a unit's file, which may be nil.
func relationsIn(u unit.Name, f *unit.File) *relations {
	if f == nil {
		return &relations{}
	}
	install := f.Install(u)
	r := &relations{stopsWith: f.StopsWith(u), wantedBy: install.WantedBy, requiredBy: install.RequiredBy}
	r.isJob = f.IsJob()
	for _, d := range f.Dependencies(u) {
		switch d.Kind {
		case unit.Triggers:
			r.activates = d.Unit
		case "Wants", "Upholds":
			r.wants = append(r.wants, d.Unit)
		case "BindsTo":
			r.boundTo = append(r.boundTo, d.Unit)
			fallthrough
		case "Requires", "Requisite":
			r.requires = append(r.requires, d.Unit)
		}
	}
	return r
}

// relatives is the part of the agent that knows how the units of this machine start each other.
type relatives struct{ *Agent }

// of returns the relations in the file that systemd has for a unit.
func (a relatives) of(u unit.Name) *relations {
	m := a.units[u]
	if m.relations == nil {
		m.relations = relationsIn(u, runFinder(a).fileOf(u))
	}
	return m.relations
}

// startersOf says how other units start a service. trigger is the socket or path unit that is to do so, even if
// it has failed; empty: there is none.
func (a relatives) startersOf(service unit.Name) (s Starters, trigger unit.Name) {
	own := a.of(service)
	for name, m := range a.units {
		if name == service || m.state.File == nil {
			continue
		}
		other := a.of(name)
		runs := running(m.state.Active)
		requires := slices.Contains(other.requires, service) || slices.Contains(own.requiredBy, name)
		wants := slices.Contains(other.wants, service) || slices.Contains(own.wantedBy, name)
		isToRun := m.want.launches() && !other.isJob
		s.Pulled = s.Pulled || runs && wants || requires && (runs || isToRun)
		if other.activates != service {
			continue
		}
		s.OnEvent = s.OnEvent || runs && name.Type() != "socket"
		if name.Type() == "timer" {
			continue
		}
		s.AtAnyTime = s.AtAnyTime || runs
		if m.want.launches() && (trigger == "" || name < trigger) {
			trigger = name
		}
	}
	return s, trigger
}

// awaitsItsTimer reports whether a service is to leave together with a timer that has not stopped yet. A run that
// became due in between would find the service's program and secrets gone, and count as a failed one.
func (a relatives) awaitsItsTimer(service unit.Name) bool {
	for name, m := range a.units {
		isLeaving := m.want != nil && m.want.Target == registry.Target_GONE && !m.gone
		mayElapse := name.Type() == "timer" && running(m.state.Active)
		if isLeaving && mayElapse && a.of(name).activates == service {
			return true
		}
	}
	return false
}

// serviceOfSocket returns the cluster's service that a socket unit with this file passes its sockets to.
func (a relatives) serviceOfSocket(socket unit.Name, f *unit.File) unit.Name {
	if socket.Type() != "socket" || f == nil {
		return ""
	}
	service, _ := f.Activated(socket)
	if m := a.units[service]; m == nil || m.want == nil || m.state.Taken != "" {
		return ""
	}
	return service
}
