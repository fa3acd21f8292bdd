package apply

import (
	"fmt"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
)

// noteDependents notes which running units stop or restart along with those that the steps
// stop or restart: systemd does that on their machine, and nobody asked for it.
func (c *checker) noteDependents() {
	p := c.snapshot
	var stopping []unit.Name
	changed, restarts := map[unit.Name]bool{}, map[unit.Name]bool{}
	for _, s := range c.steps {
		changed[s.name] = true
		if s.record == nil {
			continue
		}
		old := registry.Lookup[registry.Unit](p.View, registry.UnitKey(s.name))
		launched := s.record.GetTarget() == registry.Target_LAUNCHED
		if !launched || s.record.GetRestartGeneration() == s.record.GetGeneration() || !c.sameOnMachine(p.View, s.record.GetFile(), old.GetFile()) {
			stopping, restarts[s.name] = append(stopping, s.name), launched
		}
	}
	stopsWith := func(name unit.Name) []unit.Name {
		u := registry.Lookup[registry.Unit](p.View, registry.UnitKey(name))
		if u.GetTarget() != registry.Target_LAUNCHED || !c.caller.Sees(u.GetSet()) {
			return nil
		}
		return p.Files.About(p.View, unit.Hash(u.GetFile()), name).StopsWith
	}
	for _, d := range deploy.Dependents(stopping, deploy.Placed{
		StopsWith: stopsWith,
		Machines: func(name unit.Name) []registry.MachineID {
			return slices.Collect(maps.Keys(unitstatus.Of(p).RunsOn(name)))
		},
		Units: func(m registry.MachineID) (running []unit.Name) {
			for name := range registry.Under[unit.Name](p.View, registry.ObservedOf(m)) {
				if !changed[name] && len(stopsWith(name)) > 0 && unitstatus.Of(p).RunsOn(name)[m] {
					running = append(running, name)
				}
			}
			return running
		},
	}) {
		if restarts[d.Name] = restarts[d.With]; restarts[d.Name] {
			c.notes = append(c.notes, d.RestartNote())
		} else {
			c.notes = append(c.notes, fmt.Sprintf("%s: it stops along with %s; to start it again: clusterctl start %[1]s", d.Name, d.With))
		}
	}
}
