package ownership

import (
	"slices"

	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// Owners says whether a change lets a set mount another's volume as its own. Make it with [NewOwners].
//
// The owner is the set that has declared the volume. Where none has, as after an upgrade or with single
// unit files, whoever uses the volume or has left its data is protected in the same way.
type Owners struct {
	p        *status.Snapshot
	ledger   *Ledger
	declared map[string]string
	after    map[unit.Name]Use
	mounts   map[string][]volumestatus.Mount // of the stored units; nil until it is needed
}

// Use is a unit as it will be after a change. That of a removed unit is zero.
type Use struct {
	Set     string
	Volumes []string // that it mounts as its own
}

// NewOwners returns the owners for a change of these units.
func NewOwners(p *status.Snapshot, after map[unit.Name]Use) *Owners {
	return &Owners{p: p, ledger: New(p.View, nil), declared: status.DeclaringSets(p.View), after: after}
}

// Exists says whether a machine has a volume, or the state directory that it stands for.
func (o *Owners) Exists(volume string) bool {
	return o.ledger.exists(volume) || o.ledger.hasData(status.DeclaredName(volume))
}

// Rival returns who keeps a unit of a set from mounting a volume as its own. The rival's Unit is empty
// if it has only left its data. With goesBack, a set keeps any volume that it mounts already.
func (o *Owners) Rival(name unit.Name, set, volume string, goesBack bool) (rival volumestatus.Mount, found bool) {
	declared := o.declared[status.DeclaredName(volume)]
	if declared == set && set != "" || implicit.Is(volume) { // an image's volume is named after its unit
		return rival, false
	}
	if o.mounts == nil {
		o.mounts = volumestatus.VolumesOf(o.p).Mounts()
	}
	others := o.othersWith(set, volume)
	isOwn := func(m volumestatus.Mount) bool { return m.Unit == name || m.Set == set && set != "" }
	if slices.ContainsFunc(o.mounts[volume], isOwn) {
		i := slices.IndexFunc(others, func(m volumestatus.Mount) bool { return m.Set == declared && declared != "" })
		if i < 0 || goesBack {
			return rival, false
		}
		return others[i], true
	}
	given := status.VolumeOwner(o.p.View, volume)
	isGiven := given == set && set != "" && !o.declaredBy(set).IsExternalVolume(volume)
	switch {
	case isGiven && declared == "":
	case len(others) > 0:
		return others[0], true
	case isGiven: // an admin has handed it over
	case declared != "":
		return volumestatus.Mount{Set: declared}, o.isKeptFor(declared, volume)
	case o.declaredBy(set).isGivenToAnother(volume):
		return volumestatus.Mount{Set: given}, o.isKeptFor(given, volume)
	}
	return rival, false
}

func (o *Owners) declaredBy(set string) Declared {
	return Declared{o.p.View, set, declaredData(o.p.View, set), o.declared}
}

// isKeptFor says that a set which mounts a volume no longer has left data in it, or is about to mount it.
func (o *Owners) isKeptFor(set, volume string) bool {
	isLeaving := func(m volumestatus.Mount) bool { return m.Set == set }
	return o.Exists(volume) || !slices.ContainsFunc(o.mounts[volume], isLeaving) && o.ledger.isInUse(set, volume)
}

// othersWith returns the stored units outside a set that still mount a volume as their own after the change.
func (o *Owners) othersWith(set, volume string) (others []volumestatus.Mount) {
	for _, m := range o.mounts[volume] {
		if use, isChanged := o.after[m.Unit]; isChanged {
			if !slices.Contains(use.Volumes, volume) {
				continue
			}
			m.Set = use.Set
		}
		if m.Set != set {
			others = append(others, m)
		}
	}
	return others
}
