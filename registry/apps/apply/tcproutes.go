package apply

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress/tcpports"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// IngressMachines describes the ingress machines, and asks them about some ports, if any are given. The
// warnings are about machines that gave no answer.
type IngressMachines func(context.Context, *status.Snapshot, []uint16) (_ []tcpports.Machine, warnings []string)

// checkTCPRoutes refuses a new TCP route whose port is taken, and a unit that newly needs the port of
// such a route. A clash that is there already holds up no other change.
func (c *checker) checkTCPRoutes(ctx context.Context) error {
	p := c.snapshot
	settings := registry.Lookup[registry.Ingress](p.View, registry.IngressKey)
	if settings == nil {
		return nil // ingress enable checks the ports
	}
	reader := tcpports.NewReader(func(file unit.Hash) []byte { return c.text(p.View, file) })
	change := readPortChange(reader, p.View, c.steps)
	for i, after := range change.after {
		for _, warning := range after.LostPorts(change.before[i]) {
			c.noteOnce(warning)
		}
	}
	if len(change.newRoutes)+len(change.newNeeds) == 0 {
		return nil // most changes need no look at the other units
	}
	facts := tcpports.Facts{HasFloating: len(settings.Addresses) > 0, Units: change.after, Freed: change.before}
	others := reader.Stored(p.View, func(name unit.Name) bool { return change.has[name] })
	for _, r := range tcpports.RoutesOf(others) { // such as the other instances of a template
		change.newRoutes = slices.DeleteFunc(change.newRoutes, func(port uint16) bool { return port == r.Port })
	}
	facts.Units = slices.Concat(facts.Units, others)
	isUntouched := func(r tcpports.Route) bool { return !change.concerns(r.Port) }
	routes := slices.DeleteFunc(tcpports.RoutesOf(facts.Units), isUntouched)
	former := slices.DeleteFunc(tcpports.RoutesOf(change.before), isUntouched)
	if len(routes)+len(former) == 0 {
		return nil
	}
	var warnings []string
	facts.Machines, warnings = c.applier.IngressMachines(ctx, p, change.newRoutes)
	c.notes = append(c.notes, warnings...)
	called := func(name unit.Name) string {
		set := registry.Lookup[registry.Unit](p.View, registry.UnitKey(name)).GetSet()
		if change.has[name] || c.caller.Sees(ownership.SetOf(p.View, name, set)) {
			return string(name)
		}
		return "a unit of another application"
	}
	for _, r := range routes {
		refusal, note := facts.Judge(r, called)
		if refusal != "" {
			return api.Refused("%s: %s", r, refusal)
		}
		if slices.Contains(change.newRoutes, r.Port) {
			c.notes = append(c.notes, fmt.Sprintf("%s: %s", r, note))
		}
	}
	facts.Units = change.after
	for _, r := range former {
		if refusal := facts.JudgeFreed(r); refusal != "" {
			return api.Refused("%s: %s", r, refusal)
		}
	}
	return nil
}

// portChange is what some steps do to ports.
type portChange struct {
	has           map[unit.Name]bool
	before, after []tcpports.Unit // parallel
	newRoutes     []uint16
	newNeeds      []unit.Port
}

func readPortChange(reader tcpports.Reader, view registry.View, steps []step) portChange {
	c := portChange{has: map[unit.Name]bool{}}
	for _, s := range steps {
		old := fileInForce(registry.Lookup[registry.Unit](view, registry.UnitKey(s.name)))
		if s.record == nil || old == fileInForce(s.record) {
			continue
		}
		c.has[s.name] = true
		before := reader.Of(s.name, old)
		after := reader.Of(s.name, fileInForce(s.record))
		c.before = append(c.before, before)
		c.after = append(c.after, after)
		for _, port := range after.Routes {
			if !slices.Contains(before.Routes, port) && !slices.Contains(c.newRoutes, port) {
				c.newRoutes = append(c.newRoutes, port)
			}
		}
		for _, port := range after.Own {
			if !slices.ContainsFunc(before.Own, port.Clashes) {
				c.newNeeds = append(c.newNeeds, port)
			}
		}
	}
	return c
}

func (c portChange) concerns(port uint16) bool {
	return slices.Contains(c.newRoutes, port) || slices.ContainsFunc(c.newNeeds, unit.TCPPort(port).Clashes)
}
