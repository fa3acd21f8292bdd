package operation

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/unit"
)

// checkTarget returns true once the target is known to have no volumes of these names. It is locked
// first, so whatever appears there later is the move's own to delete.
func (k *planner) checkTarget() bool {
	if k.lock(k.To) && !k.Checked {
		k.step.Task = Task{Verb: CheckTarget, Machine: k.To}
	}
	return k.Checked
}

// move copies all volumes, and then lets the target's copies count in one step. It can go back
// until the units are there, because the sources are untouched and nothing has started.
func (k *planner) move() {
	if !k.Switched {
		k.switchTo(false)
		for i, part := range k.Parts {
			if !part.Done {
				k.step.Task = Task{Verb: CopyVolume, Machine: k.To, Part: i}
				return
			}
		}
		k.switchTo(true)
		return
	}
	if k.bringUnits(k.To) {
		k.enter(Start)
	}
}

// switchTo chooses between the target's copies and the sources.
func (k *planner) switchTo(target bool) {
	k.Switched, k.Spares = target, nil
	for _, part := range k.Parts {
		switch {
		case part.Machine == k.To: // it was there before
		case !target:
			k.Spares = append(k.Spares, &registry.SpareReplica{Machine: k.To, Volume: part.Volumes[0]})
		case !k.Keep:
			k.Spares = append(k.Spares, &registry.SpareReplica{Machine: part.Machine, Volume: part.Volumes[0]})
		}
	}
}

// bringUnits returns true once the units that will be started are on a machine. Elsewhere they
// would start on other data.
func (k *planner) bringUnits(m string) bool {
	elsewhere := func(name string) bool {
		u := k.unit(name)
		s := u.On(registry.MachineID(m))
		wanted := u.Target == api.TargetLoaded || u.Target == api.TargetLaunched
		return wanted && (s == nil || s.Assigned == "" || s.Assigned == api.TargetGone)
	}
	for _, name := range k.Fresh {
		u := k.record(name)
		if (elsewhere(name) || u.GetWish() != nil) && u.GetWish().GetMachine() != m && !k.full() {
			u.Wish = &registry.Wish{Machine: m, Who: k.Who}
			k.put(registry.UnitKey(unit.Name(name)), u)
		}
	}
	i := slices.IndexFunc(k.Follow, elsewhere)
	if i < 0 || len(k.step.Ops) > 0 {
		return len(k.step.Ops) == 0
	}
	if declined := k.record(k.Follow[i]).GetWish().GetDeclined(); len(declined) > 0 && k.Phase == Act {
		k.fail(api.ExitUnplaced, "%s can't follow to %s: %s", k.Follow[i], k.called(m), strings.Join(declined, "; "))
	} else {
		k.wait("%s is not on %s; see clusterctl explain %[1]s", k.Follow[i], k.called(m))
	}
	return false
}

func (k *planner) moveBack() {
	source := k.Parts[0].Machine
	switch {
	case k.Switched:
		k.switchTo(false)
	case !k.reachable(source), k.exceeds(k.elapsed.InPhase), k.bringUnits(source):
		k.enter(Start)
	}
}

func (k *planner) hasSpare(m string) bool {
	return slices.ContainsFunc(k.Spares, func(s *registry.SpareReplica) bool { return s.Machine == m })
}

// discardSpares returns true once no spare copy is left that could be deleted now. A whole one waits
// while the machine of the other copy is lost, and counts again if that is removed.
func (k *planner) discardSpares() bool {
	k.Spares = slices.DeleteFunc(k.Spares, func(s *registry.SpareReplica) bool {
		other, whole := k.counterpart(s)
		isLast := whole && k.removed(other) && len(volumestatus.VolumesOf(k.p).List(s.Volume)) == 0
		return k.removed(s.Machine) || isLast
	})
	for _, s := range k.Spares {
		other, whole := k.counterpart(s)
		mayBeLast := whole && !k.reachable(other) && !k.removed(other)
		if k.reachable(s.Machine) && !mayBeLast {
			k.step.Task = Task{Verb: DiscardCopy, Machine: s.Machine, Part: slices.Index(k.Volumes(), s.Volume)}
			return false
		}
	}
	return true
}

// counterpart returns the machine whose copy counts instead of a spare one, and whether the spare one is whole.
func (k *planner) counterpart(s *registry.SpareReplica) (machine string, whole bool) {
	if k.Switched {
		return k.To, true
	}
	part := k.Parts[slices.Index(k.Volumes(), s.Volume)]
	return part.Machine, part.Done
}
