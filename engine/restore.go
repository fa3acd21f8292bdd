package engine

import (
	"fmt"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// restore holds units back after the registry was restored from a backup, or recovered.
//
// A restored registry knows which units exist, but not where they run. A machine reports
// what it has before it counts as alive; see agent. Until all machines have reported or
// are lost, a unit that seems to run nowhere may be running on one of the others.
type restore struct {
	cluster  *placement.Cluster
	queue    *queue
	machines *machines

	// revision is when a backup's records had been written, or the registry was recovered;
	// 0: it never was. Older records may not know what was done since.
	revision  registry.Revision
	unheard   []registry.MachineID // not heard of since then, sorted
	unheardAs string               // what was known of them
	awaiting  map[unit.Name]bool   // units that wait for one of them
}

// origin distinguishes a unit from earlier ones of its name.
func (re *restore) origin(u *unitEntry) registry.Origin {
	if u.created <= re.revision {
		return registry.OriginRestored
	}
	return registry.Origin(u.created)
}

// originOn is the origin by which a machine is to know a unit. An assignment keeps its origin
// for a generation, so that neither an upgrade nor a recovery rewrites all assignments.
func (re *restore) originOn(u *unitEntry, id registry.MachineID) registry.Origin {
	if a := u.assigned.at(id); a.Assignment != nil && a.Generation == u.rec.Generation {
		return registry.Origin(a.Origin)
	}
	return re.origin(u)
}

// unheardFor names a machine that may run a unit, and says what is wrong with it; empty: none
// does, and the unit may be placed, or forgotten if it is to be gone.
func (re *restore) unheardFor(u *unitEntry) string {
	delete(re.awaiting, u.name)
	target := u.rec.GetTarget()
	if len(re.unheard) == 0 || len(u.assigned) > 0 || target == registry.Target_INACTIVE {
		return ""
	}
	is := re.cluster.Unit(u.name)
	if is.OnSeveral() || u.finished() || len(re.machines.runningUnclaimed(u)) > 0 {
		return ""
	}
	fencing := is.Options.Fencing
	if target == registry.Target_GONE {
		fencing = unit.FencingNone
	}
	for _, id := range re.unheard {
		if m := re.machines.byID[id]; re.mayHave(u, m, fencing) {
			re.awaiting[u.name] = true
			return fmt.Sprintf("%s %s, and may run it: the restored registry doesn't know; once that machine is off, confirm it: clusterctl machine confirm-dead %s", m.name(), m.known.Why, m.name())
		}
	}
	if target == registry.Target_GONE || u.created > re.revision {
		return ""
	}
	// Its volume may have been made or moved since the backup, so only an operator can give it up.
	missing := re.cluster.MissingVolume(u.name)
	for _, id := range re.unheard {
		if m := re.machines.byID[id]; missing != "" && m.known.Sure < unit.FencingManual {
			re.awaiting[u.name] = true
			return fmt.Sprintf("%s %s, and may have its volume %s: the restored registry doesn't know; if that machine is permanently lost, and the unit may start empty: clusterctl machine remove %s", m.name(), m.known.Why, missing, m.name())
		}
	}
	return ""
}

// staysAsChanged says why a unit stays where no one assigned it, though the backup would have
// it elsewhere, or not started: it was changed since, and runs. That ends when anyone changes
// it again, or makes it leave that machine; empty: it doesn't stay.
func (re *restore) staysAsChanged(u *unitEntry, d placement.Decision) string {
	if re.revision == 0 || u.modified > re.revision || len(u.assigned) > 0 || len(d.On) != 1 || re.cluster.IsOverlay(u.name) {
		return ""
	}
	running := re.machines.runningUnclaimed(u)
	if len(running) == 0 {
		return ""
	}
	m := re.machines.byID[running[0]]
	switch {
	case m.known.State != placement.Ready || m.known.Drained:
		return ""
	case u.rec.GetTarget() == registry.Target_LOADED:
		return fmt.Sprintf("it runs on %s, but the restored registry has it as loaded only; to keep it running: clusterctl adopt %s; to stop it: clusterctl stop %s", m.name(), u.name, u.name)
	case slices.Contains(running, d.On[0]):
		return ""
	}
	return fmt.Sprintf("it runs on %s, where the restored registry doesn't allow it; to keep it running: clusterctl adopt %s; to move it: clusterctl restart %s", m.name(), u.name, u.name)
}

// unplaceWaitingMembers takes back the places of overlay networks' members that are not going to be
// assigned. Their networks would follow them to another machine with each decision.
func (re *restore) unplaceWaitingMembers(decisions []placement.Decision, records *records) {
	for _, d := range decisions {
		if re.revision == 0 || len(re.cluster.Overlays(d.Unit)) == 0 {
			continue
		}
		if u := records.unit(d.Unit); re.unheardFor(u) != "" || re.staysAsChanged(u, d) != "" {
			for _, id := range d.On {
				re.cluster.Remove(id, d.Unit)
			}
		}
	}
}

// mayHave says whether a machine that was not heard of may run a unit.
func (re *restore) mayHave(u *unitEntry, m *machineEntry, fencing unit.Fencing) bool {
	switch {
	case u.created <= re.revision: // it came with the backup
		return m.known.State == placement.Held || fencing > unit.FencingNone && re.machines.mayRun(m.id, fencing)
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
func (re *restore) findUnheard() {
	re.unheard = re.unheard[:0]
	if re.revision == 0 {
		return
	}
	seen := ""
	for _, id := range slices.Sorted(maps.Keys(re.machines.unsettled)) {
		if m := re.machines.byID[id]; m.registered() && !m.living && m.away == nil {
			re.unheard = append(re.unheard, id)
			seen += fmt.Sprintln(id, m.known.State, m.known.Sure)
		}
	}
	if seen != re.unheardAs {
		re.unheardAs = seen
		maps.Copy(re.queue.dirty, re.awaiting)
	}
}
