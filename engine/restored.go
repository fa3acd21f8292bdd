package engine

import (
	"fmt"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// A restored registry knows which units exist, but not where they run. A machine reports
// what it has before it counts as alive; see agent. Until all machines have reported or
// are lost, a unit that seems to run nowhere may be running on one of the others.

// unheardFor names a machine that may run a unit, and says what is wrong with it; empty: none
// does, and the unit may be placed, or forgotten if it is to be gone.
func (x *index) unheardFor(u *unitEntry) string {
	delete(x.awaiting, u.name)
	target := u.rec.GetTarget()
	if len(x.unheard) == 0 || len(u.assigned) > 0 || target == registry.Target_INACTIVE {
		return ""
	}
	options := x.cluster.Unit(u.name).Options
	if options.Global || u.finished() || len(x.runningUnclaimed(u)) > 0 {
		return ""
	}
	fencing := options.Fencing
	if target == registry.Target_GONE {
		fencing = unit.FencingNone
	}
	for _, id := range x.unheard {
		if m := x.machines[id]; x.mayHave(u, m, fencing) {
			x.awaiting[u.name] = true
			return fmt.Sprintf("%s %s, and may run it: the restored registry doesn't know; once that is off, confirm it: clusterctl machine confirm-dead %s", m.name(), m.known.Why, m.name())
		}
	}
	if target == registry.Target_GONE || u.created > x.identity.restored {
		return ""
	}
	// Its volume may have been made or moved since the backup, so only an operator can give it up.
	missing := x.cluster.MissingVolume(u.name)
	for _, id := range x.unheard {
		if m := x.machines[id]; missing != "" && m.known.Sure < unit.FencingManual {
			x.awaiting[u.name] = true
			return fmt.Sprintf("%s %s, and may have its volume %s: the restored registry doesn't know; if that is lost for good, and the unit may start empty: clusterctl machine remove %s", m.name(), m.known.Why, missing, m.name())
		}
	}
	return ""
}

// staysAsChanged says why a unit stays where no one assigned it, though the backup would have
// it elsewhere, or not started: it was changed since, and runs. That ends when anyone changes
// it again, or makes it leave that machine; empty: it doesn't stay.
func (x *index) staysAsChanged(u *unitEntry, d placement.Decision) string {
	if x.identity.restored == 0 || u.modified > x.identity.restored || len(u.assigned) > 0 || len(d.On) != 1 {
		return ""
	}
	running := x.runningUnclaimed(u)
	if len(running) == 0 {
		return ""
	}
	m := x.machines[running[0]]
	switch {
	case m.known.State != placement.Ready || m.known.Drained:
		return ""
	case u.rec.GetTarget() == registry.Target_LOADED:
		return fmt.Sprintf("it runs on %s, but the restored registry has it as loaded only; to keep that: clusterctl adopt %s; to end it: clusterctl stop %s", m.name(), u.name, u.name)
	case slices.Contains(running, d.On[0]):
		return ""
	}
	return fmt.Sprintf("it runs on %s, where the restored registry doesn't allow it; to keep that: clusterctl adopt %s; to have it move: clusterctl restart %s", m.name(), u.name, u.name)
}

// mayHave says whether a machine that was not heard of may run a unit.
func (x *index) mayHave(u *unitEntry, m *machineEntry, fencing unit.Fencing) bool {
	switch {
	case u.created <= x.identity.restored: // it came with the backup
		return m.known.State == placement.Held || fencing > unit.FencingNone && x.mayRun(m.id, fencing)
	case fencing > unit.FencingNone: // it is new, or was given the name of one that the backup lacks
		return m.known.Sure < unit.FencingLease
	case u.rec.GetTarget() == registry.Target_GONE: // the same
		return m.known.State == placement.Held && !m.braked
	}
	return false
}

// findUnheard looks for machines that were not heard of since the registry was restored,
// as far as is known: an away mark is younger than the backup. Units that wait for one are
// decided again whenever anything about these machines changes.
func (x *index) findUnheard() {
	x.unheard = x.unheard[:0]
	if x.identity.restored == 0 {
		return
	}
	seen := ""
	for _, id := range slices.Sorted(maps.Keys(x.restless)) {
		if m := x.machines[id]; m.registered() && !m.living && m.away == nil {
			x.unheard = append(x.unheard, id)
			seen += fmt.Sprintln(id, m.known.State, m.known.Sure)
		}
	}
	if seen != x.unheardAs {
		x.unheardAs = seen
		maps.Copy(x.dirty, x.awaiting)
	}
}
