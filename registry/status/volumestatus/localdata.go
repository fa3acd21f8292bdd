package volumestatus

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/forecast"
	"github.com/clusterd/clusterd/unit"
)

// localDataProblems are the places where units with a standby or backups write outside their volumes.
// A new text with such a place is refused, but a stored one may have it, and so may a later image.
func (p Exposures) localDataProblems(datasets map[string]status.Dataset) (found []api.CopyProblem) {
	stored := map[string]forecast.Stored{}
	primaries := map[registry.MachineID]bool{}
	for volume, d := range datasets {
		stored[volume] = forecast.Stored{}
		if d.Primary != "" && (d.Copies > 1 || d.Backup != nil) {
			primaries[registry.MachineID(d.Primary)] = true
		}
	}
	if len(primaries) == 0 {
		return nil
	}
	ofImages := VolumesOf(p.Snapshot).Implicit()
	for _, m := range slices.Sorted(maps.Keys(primaries)) {
		units, files := p.dataUnitsOn(m)
		for _, u := range forecast.ProtectedUnits(units, stored) {
			text := func() []byte { return p.View.File(files[u.Name]) }
			for _, local := range u.LocalData(text, ofImages[u.Name]) {
				found = append(found, api.CopyProblem{
					Volume: strings.Join(u.GroupVolumes, ", "),
					Units:  []unit.Name{u.Name},
					Kind:   "local " + string(u.Name) + " " + local.Path,
					What:   "is not all of the data: " + string(u.Name) + " " + local.What,
					Next:   local.Fix,
				})
			}
		}
	}
	return found
}

// dataUnitsOn returns the lasting units of a machine, and their present files.
func (p Exposures) dataUnitsOn(m registry.MachineID) (units []forecast.Unit, files map[unit.Name]unit.Hash) {
	files = map[unit.Name]unit.Hash{}
	for name := range registry.Under[unit.Name](p.View, registry.AssignmentsOf(m)) {
		record := registry.Lookup[registry.Unit](p.View, registry.UnitKey(name))
		if record == nil || record.Target == registry.Target_GONE || record.OneOff {
			continue
		}
		files[name] = unit.Hash(record.File)
		about := p.Files.About(p.View, files[name], name)
		var u forecast.Unit
		if about.Data != nil {
			u = *about.Data
		}
		u.Name = name
		u.Set = record.Set
		u.Options.Global = about.Global || about.Overlay // neither ties units together
		units = append(units, u)
	}
	return units, files
}
