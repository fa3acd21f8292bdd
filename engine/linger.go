package engine

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/updateorder"
)

// A unit that starts first moves in two steps. Its old assignment is only marked as lingering, so
// the machine sees no change, while placement counts the unit as leaving. The assignment becomes
// GONE when the new copy serves, or the old one no longer does.

// startsFirst says whether a unit's new copy is to serve before its old one stops.
func (x *index) startsFirst(u *unitEntry) bool {
	is := x.cluster.Unit(u.name)
	if _, set := unit.OptionValue(&is.Options, updateorder.Key()); !set && len(is.Options.Routing().Routes) == 0 {
		return false
	}
	p := parse(u.name, x.records.text(unit.Hash(u.rec.GetFile())))
	if p.err != nil || u.rec.GetTarget() != registry.Target_LAUNCHED || is.OnSeveral() {
		return false
	}
	options, err := p.file.Options(u.name)
	return err == nil && p.runs.StartsFirst(u.name, &options, x.isAlone(u.name))
}

// isAlone says that no other instance of a unit's template serves, or that it has no template.
func (x *index) isAlone(name unit.Name) bool {
	if _, instance := name.Template(); !instance {
		return true
	}
	_, active := x.cluster.Instances(name)
	return active == 0 || active == 1 && x.cluster.Unit(name).Active
}

// servesOn says whether a unit gets calls on a machine. A routed one must also have its port.
func (ms *machines) servesOn(u *unitEntry, id registry.MachineID) bool {
	return ms.holdsOn(u, id, func(a *registry.Assignment, o *registry.Observed) bool {
		return a.Target == registry.Target_LAUNCHED && o.Serves() && !o.Withdrawn
	}) && ms.byID[id].known.State == placement.Ready
}

// lingers says whether a unit that leaves a machine is to go on there for now. Units that must be
// on one machine linger together, since one may stop with another.
func (x *index) lingers(u *unitEntry, id registry.MachineID) bool {
	group := x.cluster.Group(u.name)
	if group == nil {
		return x.awaitsSuccessor(u, id) && x.mayRunTwice(u.name)
	}
	return slices.ContainsFunc(group, func(name unit.Name) bool { return x.awaitsSuccessor(x.records.unit(name), id) }) &&
		!slices.ContainsFunc(group, func(name unit.Name) bool { return !x.mayRunTwice(name) })
}

// awaitsSuccessor says that a unit which starts first serves on a machine, itself or by its
// stand-in, and not yet on its next.
func (x *index) awaitsSuccessor(u *unitEntry, id registry.MachineID) bool {
	if !x.machines.servesOn(u, id) && !(x.standIns.of[u.name] && x.machines.servesOn(x.records.unit(u.name.StandIn()), id)) {
		return false
	}
	for next, place := range x.cluster.Where(u.name) {
		if next != id && !place.Leaving {
			return !x.machines.servesOn(u, next) && x.startsFirst(u)
		}
	}
	return false
}

// mayRunTwice says that a unit's next machine doesn't wait for it to stop.
func (x *index) mayRunTwice(name unit.Name) bool {
	options := x.cluster.Unit(name).Options
	order, _ := unit.OptionValue(&options, updateorder.Key())
	return order != updateorder.StopFirst && options.Fencing == unit.FencingNone && len(options.Addresses()) == 0 && !x.files.isJob(x.records.unit(name))
}

// departing is the assignment of a unit that leaves a live machine.
func (x *index) departing(u *unitEntry, id registry.MachineID) *registry.Assignment {
	has := u.assigned.at(id)
	if has.Assignment == nil || has.Target == registry.Target_GONE || !x.lingers(u, id) {
		return x.gone(u)
	}
	a := proto.CloneOf(has.Assignment)
	a.Lingers = true
	return a
}

// endLingering takes a unit off the machine where it has lingered. Other units may have lingered
// there for its sake, and it may have left their group.
func (x *index) endLingering(u *unitEntry, id registry.MachineID) change {
	x.queue.mark(x.cluster.Group(u.name)...)
	for _, required := range x.cluster.Unit(u.name).Requires {
		x.queue.mark(u.name.Companion(required))
	}
	c := change{machine: id, note: "old copy stops"}
	c.put(registry.AssignmentKey(id, u.name), x.gone(u), u.assigned.at(id).modified)
	return c.guarded(u)
}
