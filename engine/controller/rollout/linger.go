package rollout

import (
	"slices"

	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/option/updateorder"
)

// A unit that starts first moves in two steps. Its old assignment is only marked as lingering, so
// the machine sees no change, while placement counts the unit as leaving. The assignment becomes
// GONE when the new instance serves, or the old one no longer does.

// startsFirst says whether a unit's new instance is to serve before its old one stops.
func (ss *standIns) startsFirst(u *state.Unit) bool { return ss.startsFirstIf(u, ss.isAlone) }

func (ss *standIns) startsFirstIf(u *state.Unit, isAlone func(unit.Name) bool) bool {
	is := ss.Cluster.Unit(u.Name)
	if _, set := unit.OptionValue(&is.Options, updateorder.Key()); !set && !is.Options.Routing().Serves() {
		return false
	}
	p := state.Parse(u.Name, ss.Records.Text(unit.Hash(u.Record.GetFile())))
	if p.Err != nil || u.Record.GetTarget() != registry.Target_LAUNCHED || is.OnSeveral() {
		return false
	}
	options, err := p.File.Options(u.Name)
	return err == nil && p.Runs.StartsFirst(u.Name, &options, isAlone(u.Name))
}

// isAlone says that no other instance of a unit's template serves, or that it has no template.
func (ss *standIns) isAlone(name unit.Name) bool {
	if _, instance := name.Template(); !instance {
		return true
	}
	_, active := ss.Cluster.Instances(name)
	return active == 0 || active == 1 && ss.Cluster.Unit(name).Active
}

// movesAlone is isAlone for a move, in which the instances of the unit's group go with it.
func (ss *standIns) movesAlone(name unit.Name) bool {
	if ss.isAlone(name) {
		return true
	}
	template, _ := name.Template()
	_, others := ss.Cluster.Instances(name)
	for _, member := range ss.Cluster.Group(name) {
		if member.HasTemplate(template) && ss.Cluster.Unit(member).Active {
			others--
		}
	}
	return others == 0
}

// wouldLinger says whether the last instance of a template would linger if it moved.
func (ss *standIns) wouldLinger(name unit.Name) bool {
	return ss.startsFirstIf(ss.Records.Unit(name), ss.movesAlone) &&
		!slices.ContainsFunc(append(ss.Cluster.Group(name), name), func(name unit.Name) bool { return !ss.mayRunTwice(name) })
}

// Lingers says whether a unit that leaves a machine is to go on there for now. Units that must be
// on one machine linger together, since one may stop with another.
func (ss *standIns) Lingers(u *state.Unit, id registry.MachineID) bool {
	group := ss.Cluster.Group(u.Name)
	if group == nil {
		return ss.awaitsSuccessor(u, id) && ss.mayRunTwice(u.Name)
	}
	return slices.ContainsFunc(group, func(name unit.Name) bool { return ss.awaitsSuccessor(ss.Records.Unit(name), id) }) &&
		!slices.ContainsFunc(group, func(name unit.Name) bool { return !ss.mayRunTwice(name) })
}

// awaitsSuccessor says that a unit which starts first serves on a machine, itself or by its
// stand-in, and not yet on its next.
func (ss *standIns) awaitsSuccessor(u *state.Unit, id registry.MachineID) bool {
	if !ss.Machines.ServesOn(u, id) && !(ss.of[u.Name] && ss.Machines.ServesOn(ss.Records.Unit(u.Name.StandIn()), id)) {
		return false
	}
	for next, place := range ss.Cluster.Where(u.Name) {
		if next != id && !place.Leaving {
			return !ss.Machines.ServesOn(u, next) && ss.startsFirstIf(u, ss.movesAlone)
		}
	}
	return false
}

// mayRunTwice says that a unit's next machine doesn't wait for it to stop.
func (ss *standIns) mayRunTwice(name unit.Name) bool {
	for _, a := range ss.Records.Unit(name).Assigned.All() {
		if len(a.GetPooled()) > 0 { // its volumes are handed over only after it has stopped
			return false
		}
	}
	options := ss.Cluster.Unit(name).Options
	if options.Quorum() != "" || ss.Cluster.StopsBeforeMove(name) {
		return false
	}
	order, _ := unit.OptionValue(&options, updateorder.Key())
	return order != updateorder.StopFirst && len(options.Addresses()) == 0 && !ss.Files.IsJob(ss.Records.Unit(name))
}
