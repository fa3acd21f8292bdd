package release

import (
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// placeNewVolume ties a .volume file that a release adds to a unit whose new text uses it. Nothing
// requires it before that unit's turn, so it would be made on any machine, and in a dataset of its own.
func (rs *Controller) placeNewVolume(u *state.Unit, is *placement.Unit) {
	if !is.Wanted || !unit.MakesVolume(u.Name) {
		return
	}
	if len(is.Options.MachineOf) > 0 { // it may be from the last call
		if own, err := rs.Files.DemandsOf(u, state.Sources(is.Source).Current(), placement.Unit{}); err == nil {
			is.Options.MachineOf = own.Options.MachineOf
		}
	}
	r := rs.underWay[u.Record.GetSet()]
	if r == nil || r.members[u.Name] == nil || is.Options.Global {
		return
	}
	user, on := rs.nextUser(r, u.Name)
	elsewhere := func(id string) bool { return id != string(on) }
	for _, written := range is.Volumes {
		volume, _ := u.Name.Expand(written) // it was tried before
		if slices.ContainsFunc(rs.Cluster.VolumeOn(volume), elsewhere) {
			return // the unit goes to the data
		}
	}
	if user != "" && r.members[u.Name].Before == nil {
		is.Options.MachineOf = append(slices.Clone(is.Options.MachineOf), string(user))
	}
}

// nextUser returns a placed unit that will require another once it has its new text; empty: none.
func (rs *Controller) nextUser(r *releaseState, required unit.Name) (unit.Name, registry.MachineID) {
	texts := map[string]*unit.File{}
	for _, name := range state.SortedKeys(r.members) {
		file, on := r.members[name].Want.GetVersion().GetFile(), rs.Cluster.PlacedOn(name)
		if file == "" || r.members[name].Before == nil || len(on) != 1 {
			continue
		}
		if texts[file] == nil {
			texts[file] = state.Parse(name, rs.Records.Text(unit.Hash(file))).Runs
		}
		isIt := func(other unit.Name) bool { return name.Companion(other) == required }
		if texts[file] != nil && slices.ContainsFunc(texts[file].Required(name), isIt) {
			return name, on[0]
		}
	}
	return "", ""
}

// untieNewVolumes is called when a release has ended, or is superseded.
func (rs *Controller) untieNewVolumes(r *releaseState) {
	for name := range r.members {
		if unit.MakesVolume(name) {
			rs.Queue.Mark(name)
		}
	}
}
