package tcpports

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// Route is the port of a TCP route, with one unit that has it.
type Route struct {
	Port uint16
	Unit unit.Name
}

func (r Route) String() string { return route.TCP(r.Port).String() }

// RoutesOf returns the routes of some units, each port once, sorted. Templates don't run, and have none.
func RoutesOf(units []Unit) (all []Route) {
	for _, u := range units {
		for _, port := range u.Routes {
			if !u.Name.IsTemplate() && !slices.ContainsFunc(all, func(r Route) bool { return r.Port == port }) {
				all = append(all, Route{port, u.Name})
			}
		}
	}
	slices.SortFunc(all, func(a, b Route) int { return int(a.Port) - int(b.Port) })
	return all
}

// Machine is an ingress machine.
type Machine struct {
	ID       registry.MachineID
	Hostname string
	Metadata map[string]string
	Ports    ingress.MachinePorts // zero if it was not asked, or gave no answer
}

// Facts are what decides about the port of a route.
type Facts struct {
	Machines    []Machine
	Units       []Unit // as they will be
	HasFloating bool   // the ingress has a floating address
	// Freed are the versions that a change replaces. Their sockets are no obstacle.
	Freed []Unit
}

// Judge returns a refusal for a route, or else a note for the one who adds it. A fix follows a semicolon.
// called says how to name a unit.
func (f Facts) Judge(r Route, called func(unit.Name) string) (refusal, note string) {
	const otherPort = "give the route another port, and name the program's in port="
	for _, m := range f.Machines {
		needsIt := func(u Unit) bool { return u.needs(r.Port) && u.mayRunOn(m) }
		rival := slices.IndexFunc(f.Units, needsIt)
		isFreed := slices.ContainsFunc(f.Freed, needsIt)
		isLogin := slices.Contains(m.Ports.Login, r.Port)
		switch {
		case rival >= 0:
			const format = "%s needs port %d on its machine, and may run on %s, where the ingress takes it for %s; " +
				otherPort + ", or keep the unit off the ingress machines with MachineMetadata="
			return fmt.Sprintf(format, called(f.Units[rival].Name), r.Port, m.Hostname, called(r.Unit)), ""
		case isLogin && !f.HasFloating:
			const format = "administrators log in to %s at port %d, so the ingress takes it only at a floating address; " +
				otherPort + ", or add such an address with clusterctl ingress enable --address"
			return fmt.Sprintf(format, m.Hostname, r.Port), ""
		case isLogin && note == "":
			const format = "administrators log in to %s at port %d, so the route has it only at the floating address; " +
				"a firewall on the machines must admit port %d for it"
			note = fmt.Sprintf(format, m.Hostname, r.Port, ingress.DivertedPort)
		case !isLogin && !isFreed && slices.Contains(m.Ports.Taken, r.Port):
			const format = "a program listens on port %d of the ingress machine %s; stop it (ss -ltnp names it), or " + otherPort
			return fmt.Sprintf(format, r.Port, m.Hostname), ""
		}
	}
	const format = "a firewall on the ingress machines must admit port %d; clusterctl doctor names the command"
	return "", cmp.Or(note, fmt.Sprintf(format, r.Port))
}

// JudgeFreed returns a refusal if another unit needs the port of a route that the same change removes.
// A release stops the route's unit last, so the other one could not start.
func (f Facts) JudgeFreed(r Route) string {
	for _, u := range f.Units {
		if u.Name.Prefix() != r.Unit.Prefix() && u.needs(r.Port) && slices.ContainsFunc(f.Machines, u.mayRunOn) {
			const format = "%s needs port %d while the route of %s still has it; take the route out first, in a change of its own"
			return fmt.Sprintf(format, u.Name, r.Port, r.Unit)
		}
	}
	return ""
}

// LostPorts warns of the routes that had port= in an earlier version, and now have their default. If
// that is a slip, the program is away until its time to listen has run out.
func (u Unit) LostPorts(earlier Unit) (warnings []string) {
	for _, now := range u.rules {
		was, had := route.Match(earlier.rules, now.Route)
		isDefault := now.Host.IsTCP() && now.Port == now.Host.TCPPort()
		if had && isDefault && was.Port != now.Port {
			const format = "%s now leads to port %d of the program; if that still listens on %d, add port=%[3]d"
			warnings = append(warnings, fmt.Sprintf(format, now.Route, now.Port, was.Port))
		}
	}
	return warnings
}

func (u Unit) needs(port uint16) bool { return slices.ContainsFunc(u.Own, unit.TCPPort(port).Clashes) }

func (u Unit) mayRunOn(m Machine) bool {
	isNamed := strings.HasPrefix(string(m.ID), u.machineID) || m.Hostname == u.machineID
	lacks := func(r unit.Requirement) bool { return r.Lacks(m.Metadata) != "" }
	return isNamed && !slices.ContainsFunc(u.requirements, lacks)
}
