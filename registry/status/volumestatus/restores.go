package volumestatus

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/status"
)

// LacksCopies says that a dataset has no primary, and that no member which answers could become one.
func (p Replication) LacksCopies(d status.Dataset) bool {
	works := func(id string) bool {
		return p.Machine(registry.MachineID(id)).Reachable() && p.ReplicaReport(d, id).GetBroken() == ""
	}
	if d.Dataset == nil || works(d.Primary) && !d.InElection() {
		return false
	}
	return !slices.ContainsFunc(d.Members(), func(id string) bool { return works(id) && p.ReplicaReport(d, id).HasData() })
}

// BackupsOfPart returns the backups of an operation's part in the API's type.
func BackupsOfPart(part *registry.OperationPart) (all []volumecalls.Backup) {
	for _, b := range part.Backups {
		one := volumecalls.Backup{Volume: b.Volume, Of: b.Of, ID: b.Id, Bytes: b.SizeBytes, Tags: b.Tags,
			LatestTags: b.LatestTags}
		if b.UnixMs != 0 {
			one.Time = time.UnixMilli(b.UnixMs)
		}
		all = append(all, one)
	}
	return all
}
