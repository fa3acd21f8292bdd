package ownership

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/confine"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// volumesOf returns the named volumes of a unit.
func volumesOf(m Member) (names []string) {
	if !mayNameVolume(m.Text) {
		return nil
	}
	for _, claim := range confine.Holds(m.Name, m.Text) {
		if claim.Kind == confine.Volume {
			names = append(names, claim.Name)
		}
	}
	return names
}

// isExternalTo says that a unit declares a volume as external.
func isExternalTo(m Member, volume string) bool {
	loaded, err := container.Load(m.Name, m.Text)
	if err != nil {
		return false
	}
	options, _ := loaded.File.Options(m.Name) // a unit with wrong options doesn't start
	return slices.Contains(options.ExternalVolumes(), volume)
}

// isFree says whether a volume becomes a set's when one of its units names it: it has no owner,
// no machine has it, and no unit outside the set names it.
func (l *Ledger) isFree(set, volume string) bool {
	_, isOfMachine := unit.StateDirectoryOf(volume) // it would get the data of that directory in /var/lib
	if implicit.Is(volume) || isOfMachine {
		return false
	}
	_, owned := l.view.Get(registry.VolumeOwnerKey(volume))
	return !owned && !l.exists(volume) && !l.usedOutside(set, confine.Claim{Kind: confine.Volume, Name: volume})
}

func (l *Ledger) mayUseVolume(set, volume string) bool {
	return status.VolumeOwner(l.view, volume) == set || l.isFree(set, volume) || l.willOwn(set, volume)
}

// ClaimVolumes returns the writes that give a unit's set the free volumes that the unit names,
// with an access rule for each, in the same order. They must be committed with the unit, or before it:
// once a machine has created the volume, it is no longer free.
func (l *Ledger) ClaimVolumes(m Member) (preconditions []registry.Precondition, ops []registry.Op) {
	if m.Set == "" {
		return nil, nil
	}
	for _, volume := range volumesOf(m) {
		key := registry.VolumeOwnerKey(volume)
		_, isOwned := l.view.Get(key)
		// Without the record, another set's unit could later get the implicit volume that this unit mounts.
		isOwnImplicit := !isOwned && implicit.Is(volume) && l.mayUseVolume(m.Set, volume)
		if isOwnImplicit || l.isFree(m.Set, volume) {
			preconditions = append(preconditions, registry.Precondition{Key: key})
			ops = append(ops, registry.Op{Key: key, Value: registry.Encode(&registry.Owner{Set: m.Set})})
		}
	}
	return preconditions, ops
}

// ReleaseVolume returns the writes that remove a volume's owner, if its last copy is gone. The
// owner stays while a unit of the set names the volume, because its next start creates it again.
func ReleaseVolume(view registry.View, volume string) ([]registry.Precondition, []registry.Op) {
	l := New(view, nil)
	preconditions, ops := l.releaseDeclared(volume)
	key := registry.VolumeOwnerKey(volume)
	_, isOwned := view.Get(key)
	if !isOwned || l.isInUse(registry.Lookup[registry.Owner](view, key).GetSet(), volume) {
		return preconditions, ops
	}
	return append(preconditions, view.Unchanged(key)), append(ops, registry.Op{Delete: registry.Single(key)})
}
