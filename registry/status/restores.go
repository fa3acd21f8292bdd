package status

import (
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/unit"
)

// LacksCopies says that a dataset has no primary, and that no member which answers could become one.
func (p *Snapshot) LacksCopies(d Dataset) bool {
	works := func(id string) bool {
		return p.Machine(registry.MachineID(id)).Reachable() && p.ReplicaReport(d, id).GetBroken() == ""
	}
	if d.Dataset == nil || works(d.Primary) && !d.InElection() {
		return false
	}
	return !slices.ContainsFunc(d.Members(), func(id string) bool { return works(id) && p.ReplicaReport(d, id).HasData() })
}

// VolumesNamedBy returns the named volumes of a unit's present file and of its .volume files, sorted.
func (p *Snapshot) VolumesNamedBy(name unit.Name) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(p.needs(name))), unit.IsDirectory)
}

// BackupsOfPart returns the backups of an operation's part in the API's type.
func BackupsOfPart(part *registry.OperationPart) (all []volumecalls.Backup) {
	for _, b := range part.Backups {
		one := volumecalls.Backup{Volume: b.Volume, Of: b.Of, ID: b.Id, Bytes: b.SizeBytes, Tags: b.Tags, LatestTags: b.LatestTags}
		if b.UnixMs != 0 {
			one.Time = time.UnixMilli(b.UnixMs)
		}
		all = append(all, one)
	}
	return all
}
