package assign

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/unit"
)

// Assigner decides about units. It keeps nothing from one call to the next.
type Assigner struct {
	*state.State
	Subjects
}

// Written returns the units that can't be decided until some changes are seen in the registry.
func (as *Assigner) Written(changes []state.Change) map[unit.Name]bool {
	written := map[unit.Name]bool{}
	for _, c := range changes {
		for _, name := range c.Units() {
			written[name] = true
			if as.StandIns.Has(name) {
				written[name.StandIn()] = true
			}
		}
	}
	return written
}

// DecidePart decides some units that were synced. Too little is known about
// those written since the registry was last looked at: they are decided again
// once that is seen.
func (as *Assigner) DecidePart(names []unit.Name, written map[unit.Name]bool) []state.Change {
	decidable := make([]unit.Name, 0, len(names))
	others := map[unit.Name]bool{}
	for _, name := range names {
		switch {
		case written[name]:
			as.Queue.Dirty[name] = true
		case as.Records.Decidable(name):
			decidable = append(decidable, name)
		default:
			others[name] = true
		}
	}
	changes := make([]state.Change, 0, len(decidable))
	made := map[unit.Name]bool{}
	decisions := as.Handlers.AddTo(as.Cluster.Plan(decidable))
	as.Restore.UnplaceWaitingMembers(decisions)
	for _, d := range as.Overlays.AddTo(decisions, decidable, as.Ingress.Joined) {
		if written[d.Unit] {
			as.Queue.Dirty[d.Unit] = true
			continue
		}
		state.SetMember(as.Queue.Unplaced, d.Unit, (len(d.On) == 0 || len(d.Refusals) > 0) && as.Cluster.Wanted(d.Unit))
		as.Queue.Kept.SetInstance(d.Unit, len(d.Refusals) > 0 && placement.Keeps(d.Refusals[0].Rule))
		state.SetMember(as.Queue.KeptLast, d.Unit, len(d.Refusals) > 0 && d.Refusals[0].KeepsLast)
		if as.Rollouts.NoteObstacle(d) || as.Stops.Holds(d.Unit) {
			continue
		}
		if instances := as.Handlers.Instantiate(d.Unit, made); len(instances) > 0 {
			changes = append(changes, instances...)
			as.Queue.Dirty[d.Unit] = true // it is placed with them
			continue
		}
		changes = append(changes, as.changesOf(as.Records.Unit(d.Unit), d)...)
		delete(others, d.Unit) // it follows one that moved
	}
	for name := range others {
		changes = append(changes, as.changesOf(as.Records.Unit(name), placement.Decision{Unit: name})...)
	}
	slices.SortStableFunc(changes, as.inWritingOrder)
	return changes
}

// inWritingOrder sorts changes by unit, with overlay networks before their members.
func (as *Assigner) inWritingOrder(a, b state.Change) int {
	switch first, second := as.Cluster.IsOverlay(a.Unit), as.Cluster.IsOverlay(b.Unit); {
	case first && !second:
		return -1
	case second && !first:
		return 1
	}
	return cmp.Compare(a.Unit, b.Unit)
}

// AtRest says that nothing has to be written about a unit as long as it stays
// where it is, and that no machine it is on is to be left. A rule that it
// breaks there only shows when it is decided.
func (as *Assigner) AtRest(u *state.Unit) bool {
	if u.Record == nil && u.Modified == 0 {
		return len(as.changesOf(u, placement.Decision{Unit: u.Name})) == 0
	}
	wanted := as.Cluster.Unit(u.Name)
	d := placement.Decision{Unit: u.Name, On: as.Cluster.PlacedOn(u.Name)}
	if as.Records.Trouble[u.Name] != "" {
		return len(as.changesOf(u, d)) == 0
	}
	if wanted.OnSeveral() || wanted.MoveTo != "" || wanted.Wanted != (len(d.On) == 1) {
		return false
	}
	for _, id := range d.On {
		if m := as.Machines.ByID[id]; m == nil || m.Known.State == placement.Lost || m.Known.Drained || !m.Registered() {
			return false
		}
	}
	return len(as.changesOf(u, d)) == 0
}

// Mobility adds what placement does not know: handlers follow their users, and a unit
// stays where it is until its rollout is over.
func (as *Assigner) Mobility(name unit.Name) (counts, moves bool) {
	u := as.Records.Unit(name)
	return !as.Handlers.IsFollower(u), u.Record.GetRollout() == nil
}
