package operation

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
)

const (
	// KeptMax is how many operations stay listed after their end.
	KeptMax = 20
	// handOversMax keeps the records and orders of a move's datasets within one transaction.
	handOversMax = 10
)

// Begin returns the transaction that adds an operation.
func Begin(p *status.Snapshot, o *registry.Operation) (Step, error) {
	if err := CheckFree(p, o); err != nil {
		return Step{}, err
	}
	k := newPlanner(p, o)
	k.was, k.Version, k.Epoch, k.BegunUnixMs = nil, registry.RecordVersion, epochOf(p), p.Now.UnixMilli()
	k.put(registry.LastOperationKey, &registry.Operation{Id: o.Id})
	if k.Kind == HandOver {
		if len(k.Parts) > handOversMax {
			return Step{}, api.BadRequest("these volumes are replicated in %d groups; move at most %d at once", len(k.Parts), handOversMax)
		}
		k.askHandOver()
	} else {
		k.stopArrivals()
	}
	old := slices.DeleteFunc(volumestatus.Operations(p.View), func(o *registry.Operation) bool { return !AtRest(o) })
	for _, o := range old[:min(max(0, len(old)-KeptMax+1), KeptMax)] {
		k.step.Ops = append(k.step.Ops, registry.Op{Delete: registry.Single(registry.OperationKey(o.Id))})
	}
	return k.result(), nil
}

// AtRest says that Plan will never return a step again.
func AtRest(o *registry.Operation) bool { return o.Ended() && len(o.Spares) == 0 }

// CheckFree returns an error if another operation has one of this one's volumes, datasets or units.
func CheckFree(p *status.Snapshot, o *registry.Operation) error {
	volumes, datasets := o.Volumes(), status.Datasets(p.View)
	for _, name := range o.Volumes() {
		volumes = append(volumes, datasets[name].GetVolumes()...)
	}
	has := func(name string) bool { return slices.Contains(volumes, name) }
	for _, other := range volumestatus.Operations(p.View) {
		overlaps := slices.ContainsFunc(other.Volumes(), has) || slices.ContainsFunc(slices.Concat(o.Stop, o.Users), other.Concerns)
		if overlaps && !other.Ended() {
			return volumestatus.BusyError(p, other)
		}
		for _, s := range other.Spares {
			if has(s.Volume) && (s.Machine == o.To || s.Machine == o.Parts[0].Machine) {
				return api.Conflict("%s still has a copy of %s from an earlier move; try again once it is deleted: clusterctl volume operations", p.Called(registry.MachineID(s.Machine)), s.Volume)
			}
		}
	}
	return nil
}

// CheckVolumeFree is CheckFree for a call that changes a volume without an operation.
func CheckVolumeFree(p *status.Snapshot, volume string, to registry.MachineID) error {
	return CheckFree(p, &registry.Operation{To: string(to), Parts: []*registry.OperationPart{{Volumes: []string{volume}}}})
}

// Cancel returns the transaction that turns an operation back. With force, one that is going back
// already, or waits for its release, is given up.
func Cancel(p *status.Snapshot, o *registry.Operation, who string, force bool) (Step, error) {
	k := newPlanner(p, o)
	switch {
	case k.Phase >= Start:
		return Step{}, api.Conflict("the %s has ended, or is starting its units; see clusterctl volume operations", volumestatus.OperationTitle(p, o))
	case force && k.Phase == Undo && k.Kind == Move: // the sources are whole, and the target's copies must still go
		k.switchTo(false)
		k.enter(Start)
	case force && (k.Phase == Undo || k.Releasing()):
		k.abandon("it was given up by " + who)
	case k.Releasing():
		return Step{}, api.Conflict("the volumes are restored, and the release is under way; see clusterctl history --set %s", k.Set)
	case k.Phase != Undo:
		k.fail(api.ExitFailed, "it was canceled by %s", who)
		k.Cancellation = k.Failure
	}
	return k.result(), nil
}
