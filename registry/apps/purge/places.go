package purge

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// Place is where the cluster has a volume, or a directory with a unit's data.
type Place struct {
	Copies  []Location     // that machines report
	Dataset status.Dataset // zero unless it has standbys, snapshots or backups
	users   []unit.Name    // as far as they are recorded
}

// Location is a volume on one machine.
type Location struct {
	Machine registry.MachineID
	Name    string // a partial copy has another than its volume
}

// Stored returns the places of all volumes, by name.
func Stored(p *status.Snapshot) map[string]Place {
	all := map[string]Place{}
	for rest, rec := range registry.Under[string](p.View, registry.VolumesPrefix) {
		machine, name, _ := strings.Cut(rest, "/")
		volume, _ := api.Volume{Name: name}.PartialOf()
		place := all[volume]
		place.Copies = append(place.Copies, Location{registry.MachineID(machine), name})
		report, _ := registry.Decode[registry.Volume](rec) // one that can't be read names no users
		for _, user := range report.GetUnits() {
			place.users = append(place.users, unit.Name(user))
		}
		all[volume] = place
	}
	for volume, d := range status.Datasets(p.View) {
		place := all[volume]
		place.Dataset = d
		all[volume] = place
	}
	return all
}

// IsReplicated says that the volume is part of a dataset.
func (place Place) IsReplicated() bool { return place.Dataset.Dataset != nil }

func (place Place) hasStoredUser(p *status.Snapshot) bool {
	return slices.ContainsFunc(place.users, func(name unit.Name) bool { return isStored(p, name) })
}

func isStored(p *status.Snapshot, name unit.Name) bool {
	_, is := p.View.Get(registry.UnitKey(name))
	return is
}
