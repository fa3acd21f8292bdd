package rotation

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
)

// Expose returns what the removal of a machine adds to its transaction if its disk has, or has had, the
// cluster's present keys. A demotion deletes the files, but does not overwrite their blocks.
func Expose(p *status.Snapshot, m registry.MachineID) []registry.Op {
	record := p.Machine(m).Record
	last := lastRotated(p.View)
	// The leader replaces the member of a dead machine, whose own record then still says what it was.
	hasKeys := runsEtcd(p.View, m) || record.GetGate() != "" || record.GetLearner().GetSynced() != 0
	hadKeys := record.GetWasControl() && !slices.Contains(last.GetFormer(), string(m))
	if HasMissed(p, m) || !hasKeys && !hadKeys {
		return nil
	}
	mark := &registry.Exposure{Hostname: record.GetHostname()}
	if hasKeys { // it may have fetched the new keys without having reported that
		mark.DuringRotation = Current(p.View).GetBegunUnixMs()
	}
	return []registry.Op{{Key: registry.ExposureKey(m), Value: registry.Encode(mark)}}
}

// Entrust returns the step that must precede handing the present private keys to a machine. It is empty
// unless the last rotation has noted that the machine never got them.
func Entrust(view registry.View, m registry.MachineID) Step {
	last := lastRotated(view)
	at := slices.Index(last.GetFormer(), string(m))
	if at < 0 {
		return Step{}
	}
	last.Former = slices.Delete(last.Former, at, at+1)
	return Step{
		Preconditions: []registry.Precondition{view.Unchanged(registry.RotatedKey)},
		Ops:           []registry.Op{{Key: registry.RotatedKey, Value: registry.Encode(last)}},
	}
}

// endExposures deletes the marks of the machines that lack the rotation's new keys.
func endExposures(view registry.View, r *registry.Rotation) []registry.Op {
	var ops []registry.Op
	rest := registry.Prefix(registry.ExposuresPrefix)
	// Deleting the ranges between the marks that stay keeps the transaction small.
	for rec := range view.Range(rest) {
		if mark, _ := registry.Decode[registry.Exposure](rec); mark.GetDuringRotation() == r.BegunUnixMs {
			ops = append(ops, registry.Op{Delete: registry.Range{From: rest.From, To: rec.Key}})
			rest.From = rec.Key + "\x00"
		}
	}
	return append(ops, registry.Op{Delete: rest})
}

// lastRotated is nil if the keys were never replaced.
func lastRotated(view registry.View) *registry.Rotated {
	return registry.Lookup[registry.Rotated](view, registry.RotatedKey)
}

// HasMissed reports whether a machine was off during the last rotation, and has not joined again.
func HasMissed(p *status.Snapshot, m registry.MachineID) bool {
	return hasMissed(p, lastRotated(p.View), m)
}

func hasMissed(p *status.Snapshot, last *registry.Rotated, m registry.MachineID) bool {
	had, isListed := last.GetMissed()[string(m)]
	return isListed && isRegistered(p.View, m) && had == p.Machine(m).Record.GetCertificateSha256()
}
