package status

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Dataset is the record of volumes that are replicated together.
type Dataset struct {
	*registry.Dataset
	Name     string
	Modified registry.Revision
}

// UnitNames are the units that ask for copies, or did so last.
func (d Dataset) UnitNames() []unit.Name {
	names := []unit.Name{}
	for _, name := range d.Units {
		names = append(names, unit.Name(name))
	}
	return names
}

// LacksConfirmed says that answers may have been confirmed without a standby.
func (d Dataset) LacksConfirmed(standby string) bool {
	return len(d.ConfirmsFor) > 0 && d.Confirming != nil && !slices.Contains(d.Confirming.Standbys, standby)
}

// UnitsWithRouted adds the units whose answers wait to those that ask for copies.
func (d Dataset) UnitsWithRouted() []unit.Name {
	names := d.UnitNames()
	for _, routed := range d.ConfirmsFor {
		if !slices.Contains(d.Units, routed) {
			names = append(names, unit.Name(routed))
		}
	}
	return names
}

// AllUnits are the units that use a dataset's volumes, or did so last.
func (d Dataset) AllUnits() []unit.Name {
	names := d.UnitNames()
	for _, name := range d.Users {
		names = append(names, unit.Name(name))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// UnitWords names a dataset's units in a command. Those of .volume files count only if there are no others.
func (d Dataset) UnitWords() string {
	names := slices.DeleteFunc(d.AllUnits(), unit.MakesVolume)
	if len(names) == 0 {
		names = d.AllUnits()
	}
	var words []string
	for _, name := range names {
		words = append(words, phrase.ShellWord(strings.TrimSuffix(string(name), ".service")))
	}
	return strings.Join(words, " ")
}

// Writers are the units that use a dataset, without its .volume files if it has others.
func (d Dataset) Writers() []string {
	users := slices.DeleteFunc(slices.Clone(d.Users), func(name string) bool { return unit.MakesVolume(unit.Name(name)) })
	if len(users) == 0 {
		return d.Units
	}
	return users
}

// Datasets returns the datasets by the names of their volumes.
func Datasets(view registry.View) map[string]Dataset {
	all := map[string]Dataset{}
	for name, rec := range registry.Under[string](view, registry.DatasetsPrefix) {
		if d, err := registry.Decode[registry.Dataset](rec); err == nil {
			for _, volume := range d.Volumes {
				all[volume] = Dataset{d, name, rec.Modified}
			}
		}
	}
	return all
}

// ReplicaReport is what a machine has said of its copy; nil: nothing.
func (p *Snapshot) ReplicaReport(d Dataset, machine string) *registry.DatasetReplica {
	return registry.Lookup[registry.DatasetReplica](p.View, registry.ReplicaReportsOf(registry.MachineID(machine))+d.Name)
}
