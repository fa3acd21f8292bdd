package apply

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// noteDependents notes which running units stop or restart along with those that the steps
// stop or restart: systemd does that on their machine, and nobody asked for it.
func (c *changeSet) noteDependents(p *status.Picture, steps []step) {
	type fate struct {
		on       map[registry.MachineID]bool // where it runs
		restarts bool
	}
	fates := map[unit.Name]fate{}
	changed := map[unit.Name]bool{}
	for _, s := range steps {
		changed[s.name] = true
		if s.record == nil {
			continue
		}
		rec, _ := p.View.Get(registry.UnitKey(s.name))
		old, _ := registry.Decode[registry.Unit](rec)
		launched := s.record.GetTarget() == registry.Target_LAUNCHED
		restarts := s.record.GetRestartGeneration() == s.record.GetGeneration() || !c.sameOnMachine(p.View, s.record.GetFile(), old.GetFile())
		if launched && !restarts {
			continue
		}
		if on := p.RunsOn(s.name); len(on) > 0 {
			fates[s.name] = fate{on, launched}
		}
	}
	if len(fates) == 0 {
		return
	}
	// Only units on the same machines can stop along with them, and a cluster has far more
	// units than those.
	needs, looked := map[unit.Name][]unit.Name{}, map[registry.MachineID]bool{}
	look := func(on map[registry.MachineID]bool) {
		for m := range on {
			if !looked[m] {
				looked[m] = true
				addNeeds(p, needs, m, changed)
			}
		}
	}
	for _, f := range fates {
		look(f.on)
	}
	for found := true; found; {
		found = false
		for _, name := range slices.Sorted(maps.Keys(needs)) {
			i := slices.IndexFunc(needs[name], func(other unit.Name) bool {
				f, stops := fates[other]
				return stops && intersect(f.on, p.RunsOn(name))
			})
			if i < 0 {
				continue
			}
			with := needs[name][i]
			note := fmt.Sprintf("%s: it restarts along with %s", name, with)
			if !fates[with].restarts {
				note = fmt.Sprintf("%s: it stops along with %s; to start it again: clusterctl start %s", name, with, name)
			}
			c.notes = append(c.notes, note)
			fates[name], changed[name], found = fate{p.RunsOn(name), fates[with].restarts}, true, true
			delete(needs, name)
			look(fates[name].on)
		}
	}
}

// addNeeds adds each launched unit on a machine that stops with other units, together with
// those units. It skips the units in but.
func addNeeds(p *status.Picture, needs map[unit.Name][]unit.Name, m registry.MachineID, but map[unit.Name]bool) {
	for rec := range p.View.Range(registry.Prefix(registry.ObservedOf(m))) {
		name := unit.Name(strings.TrimPrefix(rec.Key, registry.ObservedOf(m)))
		of, there := p.View.Get(registry.UnitKey(name))
		u, err := registry.Decode[registry.Unit](of)
		if !there || err != nil || but[name] || u.GetTarget() != registry.Target_LAUNCHED {
			continue
		}
		if with := p.Files.About(p.View, unit.Hash(u.GetFile()), name).StopsWith; len(with) > 0 {
			needs[name] = with
		}
	}
}

func intersect(a, b map[registry.MachineID]bool) bool {
	for m := range a {
		if b[m] {
			return true
		}
	}
	return false
}
