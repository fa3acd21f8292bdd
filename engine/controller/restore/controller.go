package restore

import (
	"fmt"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Controller holds units back after the registry was restored from a backup, or recovered.
//
// A restored registry knows which units exist, but not where they run. A machine reports
// what it has before it counts as alive; see agent. Until all machines have reported or
// are lost, a unit that seems to run nowhere may be running on one of the others.
type Controller struct {
	*state.State

	unheard   []registry.MachineID // not heard of since the restore, sorted
	unheardAs string               // what was known of them
	awaiting  map[unit.Name]bool   // units that wait for one of them
}

// New returns the controller for a state that has no records yet.
func New(s *state.State) *Controller {
	return &Controller{State: s, awaiting: map[unit.Name]bool{}}
}

// Attach implements [controller.Controller].
func (re *Controller) Attach(h *controller.Hooks) {
	h.MachinesJudged.Add(re.findUnheard)
	h.DescribeUnit.Add(re.preferMembers)
}

// UnheardMachines returns the machines that were not heard of since the restore, sorted. The caller
// must not keep or change the list.
func (re *Controller) UnheardMachines() []registry.MachineID { return re.unheard }

// UnheardFor names a machine that may run a unit, and says what is wrong with it; empty: none
// does, and the unit may be placed, or forgotten if it is to be gone.
func (re *Controller) UnheardFor(u *state.Unit) string {
	delete(re.awaiting, u.Name)
	why := re.unheardFor(u)
	if why != "" {
		re.awaiting[u.Name] = true
	}
	return why
}

func (re *Controller) unheardFor(u *state.Unit) string {
	target := u.Record.GetTarget()
	if len(re.unheard) == 0 || len(u.Assigned) > 0 {
		return ""
	}
	if target == registry.Target_INACTIVE {
		return re.unheardForUsers(u)
	}
	is := re.Cluster.Unit(u.Name)
	if is.OnSeveral() || u.Finished() || len(re.onItsNetworks(&is, re.Machines.RunningUnclaimed(u))) > 0 {
		return ""
	}
	fencing := re.Cluster.FencingOf(u.Name)
	if target == registry.Target_GONE {
		fencing = unit.FencingNone
	}
	for _, id := range re.unheard {
		if m := re.Machines.ByID[id]; re.mayHave(u, m, fencing) {
			return fmt.Sprintf("%s %s, and may run it: the restored cluster store doesn't know; once that machine is off, confirm it: clusterctl machine confirm-dead %s", m.Name(), m.Known.Why, m.Name())
		}
	}
	if target == registry.Target_GONE {
		return ""
	}
	// Its data may have been made or moved since the backup, and a new unit may be one that the backup
	// lacks. So only an operator can give that data up.
	missing := re.Cluster.MissingVolume(u.Name)
	for _, id := range re.unheard {
		if m := re.Machines.ByID[id]; missing != "" && m.Known.Sure < unit.FencingManual {
			return fmt.Sprintf("%s %s, and may have its volume %s: the restored cluster store doesn't know; if that machine is permanently lost, and the unit may start empty: clusterctl machine remove %s", m.Name(), m.Known.Why, missing, m.Name())
		}
	}
	return ""
}

// wouldBeginCopies says that a unit's first assignment would give its volumes a holder.
func (re *Controller) wouldBeginCopies(name unit.Name) bool {
	is := re.Cluster.Unit(name)
	return is.Options.Replication().Copies > 0 && len(re.Records.Unit(name).Assigned) == 0
}

// unheardForUsers is UnheardFor for a .volume file with copies, which waits while all its users do.
func (re *Controller) unheardForUsers(u *state.Unit) (why string) {
	if !re.wouldBeginCopies(u.Name) {
		return ""
	}
	for _, name := range re.Cluster.Group(u.Name) {
		user := re.Records.Unit(name)
		if !user.WantedItself() {
			continue
		}
		if why = re.unheardFor(user); why == "" {
			return ""
		}
	}
	return why
}

// StaysAsChanged says why a unit stays where no one assigned it, though the backup would have
// it elsewhere, or not started: it was changed since, and runs. That ends when anyone changes
// it again, or makes it leave that machine; empty: it doesn't stay.
func (re *Controller) StaysAsChanged(u *state.Unit, d placement.Decision) string {
	if re.RestoredAt == 0 || u.Modified > re.RestoredAt || len(u.Assigned) > 0 || len(d.On) != 1 || re.Cluster.IsOverlay(u.Name) {
		return ""
	}
	running := re.Machines.RunningUnclaimed(u)
	if len(running) == 0 {
		return ""
	}
	m := re.Machines.ByID[running[0]]
	switch {
	case m.Known.State != placement.Ready || m.Known.Drained:
		return ""
	case u.Record.GetTarget() == registry.Target_LOADED:
		return fmt.Sprintf("it runs on %s, but the restored cluster store has it as loaded only; to keep it running: clusterctl adopt %s; to stop it: clusterctl stop %s", m.Name(), u.Name, u.Name)
	case slices.Contains(running, d.On[0]):
		return ""
	}
	return fmt.Sprintf("it runs on %s, where the restored cluster store doesn't allow it; to keep it running: clusterctl adopt %s; to move it: clusterctl restart %s", m.Name(), u.Name, u.Name)
}

// UnplaceWaitingMembers takes back the places of overlay networks' members that are not going to be
// assigned. Their networks would follow them to another machine with each decision.
func (re *Controller) UnplaceWaitingMembers(decisions []placement.Decision) {
	for _, d := range decisions {
		if re.RestoredAt == 0 || len(re.Cluster.Overlays(d.Unit)) == 0 {
			continue
		}
		if u := re.Records.Unit(d.Unit); re.UnheardFor(u) != "" || re.StaysAsChanged(u, d) != "" {
			for _, id := range d.On {
				re.Cluster.Remove(id, d.Unit)
			}
		}
	}
}

// mayHave says whether a machine that was not heard of may run a unit.
func (re *Controller) mayHave(u *state.Unit, m *state.Machine, fencing unit.Fencing) bool {
	switch {
	case u.Created <= re.RestoredAt: // it came with the backup
		return m.Known.State == placement.Held || fencing > unit.FencingNone && re.Machines.MayRun(m.ID, u.Name, fencing)
	case fencing > unit.FencingNone: // it is new, or was given the name of one that the backup lacks
		return m.Known.Sure < unit.FencingLease
	case u.Record.GetTarget() == registry.Target_GONE: // the same
		return m.Known.State == placement.Held && !m.Braked
	}
	return false
}

// findUnheard looks for machines that were not heard of since the registry was restored,
// as far as is known: an away mark is younger than the backup. Units that wait for one are
// decided again whenever anything about these machines changes.
func (re *Controller) findUnheard() {
	re.unheard = re.unheard[:0]
	if re.RestoredAt == 0 {
		return
	}
	seen := ""
	for _, id := range slices.Sorted(maps.Keys(re.Machines.Unsettled)) {
		if m := re.Machines.ByID[id]; m.Registered() && !m.Living && m.Away == nil {
			re.unheard = append(re.unheard, id)
			seen += fmt.Sprintln(id, m.Known.State, m.Known.Sure, m.Braked)
		}
	}
	if seen != re.unheardAs {
		re.unheardAs = seen
		maps.Copy(re.Queue.Dirty, re.awaiting)
	}
}
