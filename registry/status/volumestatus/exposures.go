package volumestatus

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/forecast"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Exposures finds the data that a failover can lose: unconfirmed writes, and files outside of volumes.
type Exposures struct{ *status.Snapshot }

// ExposuresOf returns the [Exposures] of a snapshot.
func ExposuresOf(p *status.Snapshot) Exposures { return Exposures{p} }

// Exposure is a dataset whose failover can lose acknowledged writes.
type Exposure struct {
	status.Dataset
	why  string
	fix  string      // empty: the files have chosen the loss
	lack []unit.Name // whose routes neither wait nor say so
}

// List returns the datasets with a standby that take writes for which no route waits, by volume.
func (p Exposures) List() (found []Exposure) {
	all := status.Datasets(p.View)
	var sets map[string][]unit.Name
	for _, volume := range slices.Sorted(maps.Keys(all)) {
		d := all[volume]
		if volume != d.Volumes[0] || d.Copies < 2 || d.Removed {
			continue
		}
		if sets == nil {
			sets = p.unitsBySet()
		}
		if e := p.exposureOf(d, sets); e.why != "" {
			found = append(found, e)
		}
	}
	return found
}

// Problems are the exposures that no file has chosen. Apply refuses those, so they are
// from an upgrade, a rollback, or the removal of a routed unit.
func (p Exposures) Problems() (found []api.CopyProblem) {
	for _, e := range p.List() {
		if e.fix == "" {
			continue
		}
		found = append(found, api.CopyProblem{
			Volume: strings.Join(e.Volumes, ", "), Kind: "unconfirmed",
			Units: slices.Compact(slices.Sorted(slices.Values(slices.Concat(e.UnitNames(), e.lack)))),
			What:  "can lose acknowledged writes in a failover, because " + e.why, Next: e.fix,
		})
	}
	return found
}

func (p Exposures) unitsBySet() map[string][]unit.Name {
	sets := map[string][]unit.Name{}
	for name, u := range p.UnitRecords.Stored() {
		if set := p.setOf(name, u); set != "" && !name.IsTemplate() && !u.GetOneOff() {
			sets[set] = append(sets[set], name)
		}
	}
	return sets
}

func (p Exposures) setOf(name unit.Name, u *registry.Unit) string {
	return cmp.Or(u.GetSet(), p.UnitRecords.Template(name).GetSet())
}

func (p Exposures) exposureOf(d status.Dataset, sets map[string][]unit.Name) Exposure {
	e := Exposure{Dataset: d}
	mayLose := func(name string) bool {
		about := p.UnitRecords.About(unit.Name(name))
		return about.Data != nil && !unit.MakesVolume(unit.Name(name)) && !about.InQuorum
	}
	if !slices.ContainsFunc(d.Users, mayLose) {
		return e
	}
	application := p.applicationOf(d, sets)
	e.why = forecast.WhyUnconfirmed(len(d.ConfirmsFor) > 0, application)
	if e.why != "" && !slices.ContainsFunc(d.UnitNames(), ReplicationOf(p.Snapshot).setsMaxLoss) {
		for _, name := range slices.Backward(d.UnitNames()) {
			if asker := p.UnitRecords.About(name).Data; asker != nil && asker.Options.Replication().Copies > 1 {
				e.fix = "to accept that, " + asker.MaxLossFix() + ", and apply it"
			}
		}
	}
	e.lack = p.withoutChoice(application)
	if len(e.lack) > 0 {
		e.why = "the routes of " + phrase.SomeOf(e.lack) + " don't wait for the standby"
		e.fix = fmt.Sprintf("add confirm=always to their Route=, and apply it; any other change of their files has that effect, too; "+
			"to accept the loss, write confirm=no and %s", forecast.SuggestedMaxLoss)
	}
	return e
}

// applicationOf returns the loaded units that use a dataset, are tied to its users, or are in their sets.
func (p Exposures) applicationOf(d status.Dataset, sets map[string][]unit.Name) (units []forecast.Unit) {
	names := map[unit.Name]bool{}
	for _, user := range d.Users {
		name := unit.Name(user)
		names[name] = true
		if data := p.UnitRecords.About(name).Data; data != nil {
			for _, tied := range data.Tied() {
				names[tied] = true
			}
		}
		for _, sibling := range sets[p.setOf(name, registry.Lookup[registry.Unit](p.View, registry.UnitKey(name)))] {
			names[sibling] = true
		}
	}
	for _, routed := range d.ConfirmsFor {
		names[unit.Name(routed)] = true
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		record := registry.Lookup[registry.Unit](p.View, registry.UnitKey(name))
		isLoaded := record.GetTarget() == registry.Target_LOADED || record.GetTarget() == registry.Target_LAUNCHED
		if isLoaded {
			u := forecast.Unit{Bypass: p.UnitRecords.About(name).Bypass, ConfirmsByDefault: record.ConfirmsByDefault}
			u.Name = name
			units = append(units, u)
		}
	}
	return units
}

// withoutChoice returns the units with a route that has no confirm=, and doesn't wait by default.
func (p Exposures) withoutChoice(application []forecast.Unit) (names []unit.Name) {
	var rules []route.Rule
	for _, u := range application {
		rules = append(rules, p.UnitRecords.About(u.Name).Routing.Rules...)
	}
	hasNoChoice := func(r route.Rule) bool { return r.WithInherited(rules).ImpliesConfirm() }
	for _, u := range application {
		if !u.ConfirmsByDefault && slices.ContainsFunc(p.UnitRecords.About(u.Name).Routing.Rules, hasNoChoice) {
			names = append(names, u.Name)
		}
	}
	return names
}
