package volumestatus

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// Successors returns the standbys whose copies would be promoted without an operator, if the primary
// died now. hasMaxLoss says whether a unit sets MaxLoss= itself.
func Successors(
	d *registry.Dataset, reportOf func(id string) *registry.DatasetReplica, hasMaxLoss func() bool,
) []string {
	if d.AwaitsSkippedBarrier() {
		return nil
	}
	primary := reportOf(d.GetPrimary())
	if !d.GetConfirmsAlways() {
		return primary.GetInSync()
	}
	var found []string
	for _, id := range d.Confirming.GetStandbys() {
		own := reportOf(id)
		if !own.WasSeenInThisBoot() || own.Broken != "" {
			continue
		}
		mayBeBehind := own.Complete && !d.ConfirmsImplied
		if slices.Contains(primary.GetInSync(), id) || mayBeBehind && !hasMaxLoss() {
			found = append(found, id)
		}
	}
	return found
}

func (p Replication) successors(d status.Dataset) []string {
	reportOf := func(id string) *registry.DatasetReplica { return p.ReplicaReport(d, id) }
	return Successors(d.Dataset, reportOf, func() bool { return slices.ContainsFunc(d.UnitNames(), p.setsMaxLoss) })
}

// setsMaxLoss parses the unit's file, which is needed only while a standby is far behind.
func (p Replication) setsMaxLoss(name unit.Name) bool {
	hash := unit.Hash(registry.Lookup[registry.Unit](p.View, registry.UnitKey(name)).GetFile())
	f, err := unit.Parse(string(name), p.View.File(hash))
	if err != nil {
		return false
	}
	options, _ := f.Options(name) // a file with wrong ones was refused
	return options.HasMaxLoss()
}
