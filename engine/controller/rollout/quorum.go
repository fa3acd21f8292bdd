package rollout

import (
	"fmt"
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/controller/settle"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/placement/majority"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// The members of a store may be separate units, each with a rollout of its own. Two things connect
// these rollouts: an instance whose restart would stop a member needs the store's consent for its turn,
// and a version that fails on one member ends the rollouts of the others.

// settlingTimeout is how long, beyond its settle time, a member may keep others waiting unreported.
const settlingTimeout = 2 * time.Minute

// stall is why a unit's turn does not come.
type stall struct {
	why         string
	since       time.Time
	gracePeriod time.Duration // for how long such a wait is normal
	isShown     bool          // that time is over
}

// awaitsQuorum says whether an instance must leave out its turn for now. It adds the reason to stalls.
func (ro *Controller) awaitsQuorum(g *group, c unitInstance, stalls map[unit.Name]stall, now time.Time) bool {
	members := ro.membersStoppedBy(c)
	if len(members) == 0 {
		return false
	}
	// A held rollout may try its first instance, but each member may be the first instance of a rollout.
	if g.Held && !g.Back && ro.Cluster.Unit(c.unit).Active {
		return true
	}
	wait := ro.Cluster.QuorumWait(members...)
	if wait == nil && !g.Back && ro.mayRunUnseen(c.machine) {
		wait = ro.waitOfUnseen(members, now)
	}
	if wait == nil {
		return false
	}
	gracePeriod := g.Settle + settlingTimeout
	if wait.Lasting {
		gracePeriod = rolling.FailingTimeout // a failed member is down for a moment before its rollback begins
	}
	stalls[c.unit] = stall{why: wait.Text, gracePeriod: gracePeriod}
	return true
}

// mayRunUnseen says that a machine does not answer, and that nobody has confirmed its death.
func (ro *Controller) mayRunUnseen(id registry.MachineID) bool {
	m := ro.Machines.ByID[id]
	return m != nil && m.Registered() && m.Known.State != placement.Ready && m.Away.GetConfirmedBy() == ""
}

// waitOfUnseen says why members on a machine that does not answer can't get their version yet; nil if
// they can. Behind a partition they still run, and would restart at the moment when it ends. So they
// come last, and only if no other member could restart at that moment.
func (ro *Controller) waitOfUnseen(members []unit.Name, now time.Time) *majority.Wait {
	for _, member := range members {
		for _, peer := range ro.Cluster.QuorumPeers(member) {
			if !slices.Contains(members, peer) && ro.hasRestartAhead(ro.Records.Unit(peer), now) {
				text := fmt.Sprintf("its machine does not answer, and at its return %s could restart together with %s; bring the machine back, or confirm that it is dead", member, peer)
				return &majority.Wait{Text: text, Lasting: true}
			}
		}
	}
	return nil
}

// hasRestartAhead says that a unit has a version that has not settled on its machine yet.
func (ro *Controller) hasRestartAhead(u *state.Unit, now time.Time) bool {
	for id, a := range u.Assigned.All() {
		if !a.Live() || ro.Machines.Entry(id).Away.GetConfirmedBy() != "" {
			continue
		}
		isUntold := ro.mayRunUnseen(id) && u.Observed.At(id).GetGeneration() < a.Generation
		if isUntold || ro.Waiting(u, id) != nil || ro.IsChanging(u, id, now) {
			return true
		}
	}
	return false
}

// membersStoppedBy returns the members of stores that stop when an instance takes its new version.
func (ro *Controller) membersStoppedBy(c unitInstance) []unit.Name {
	if len(ro.Cluster.MembersRestartedBy(c.unit, c.machine, true)) == 0 {
		return nil // without reading any file
	}
	u := ro.Records.Unit(c.unit)
	a := u.Assigned.At(c.machine)
	old, _ := ro.Files.DemandsOf(u, unit.Hash(a.File), placement.Unit{}) // an unreadable file differs from any other
	next, _ := ro.Files.DemandsOf(u, unit.Hash(u.Record.File), placement.Unit{})
	isSame := ro.Files.Alike(a.File, u.Record.File) && registry.SameExtras(a.Assignment, u.Record)
	mayMove := old.Options.MayMove(&next.Options) || ro.Machines.Entry(c.machine).Known.Outdated != ""
	if isSame && !mayMove && a.Generation >= u.Record.RestartGeneration {
		return nil
	}
	changesPool := old.Options.Replication().Copies != next.Options.Replication().Copies
	return ro.Cluster.MembersRestartedBy(c.unit, c.machine, changesPool)
}

// noteStalls replaces a family's stalls. It returns the units whose pending records have to change.
func (r *familyState) noteStalls(stalls map[unit.Name]stall, now time.Time) (changed []unit.Name) {
	for name, s := range stalls {
		was := r.stalls[name]
		s.since = now
		if was.why == s.why {
			s.since = was.since
		}
		s.isShown = now.Sub(s.since) >= s.gracePeriod
		stalls[name] = s
		if s.isShown && !was.isShown {
			changed = append(changed, name)
		}
	}
	for name, was := range r.stalls {
		if was.isShown && !stalls[name].isShown {
			changed = append(changed, name)
		}
	}
	r.stalls = stalls
	return changed
}

// Stalled says why a unit does not get its version until a member of a store is back; empty otherwise.
func (ro *Controller) Stalled(name unit.Name) string {
	if len(ro.byFamily) == 0 {
		return ""
	}
	if r := ro.byFamily[rolling.FamilyOf(name)]; r != nil && r.stalls[name].isShown {
		return "its restart waits: " + r.stalls[name].why
	}
	return ""
}

// IsChanging says that it is an instance's turn, or that the version which it took has not settled there.
func (ro *Controller) IsChanging(u *state.Unit, id registry.MachineID, now time.Time) bool {
	c := unitInstance{u.Name, id}
	a := u.Assigned.At(id)
	phase := rolling.PhaseOf(u.Record)
	switch {
	case phase == rolling.Settled || !a.Live():
		return false
	case !rolling.Took(u.Record, a.Assignment):
		return ro.mayTake(c)
	case phase == rolling.Back:
		return u.Observed.At(id).GetGeneration() < a.Generation
	case ro.keepsRunning(u, a):
		return false
	}
	var seen sample
	if r := ro.byFamily[rolling.FamilyOf(u.Name)]; r != nil {
		seen = r.seen[c]
	}
	hasSettled := seen.state == rolling.Well && settle.HasSettled(seen.Since, ro.SettleOf(u), u.WatchOn(id), now)
	return seen.Run.Generation != a.Generation || !hasSettled && seen.state != rolling.Finished
}

// concludeWithPeers is conclude, but a failure also takes back the unsettled versions of the other
// members of a store. That is one transaction, so no leader can give the next member its turn.
// earlier are the changes of this pass, in which no record may be written twice.
func (ro *Controller) concludeWithPeers(g *group, verdict rolling.Step, earlier []state.Change, now time.Time,
) []state.Change {
	peers := ro.Cluster.QuorumPeers(g.units[0].Name)
	isWritten := func(u *state.Unit) bool {
		return slices.ContainsFunc(earlier, func(c state.Change) bool { return c.Touches(registry.UnitKey(u.Name)) })
	}
	if len(peers) > 0 && slices.ContainsFunc(g.units, isWritten) {
		return nil
	}
	for _, name := range peers {
		peer := ro.Records.Unit(name)
		isOwn := slices.ContainsFunc(g.units, func(u *state.Unit) bool { return u.Name == name })
		goesBack := verdict.Why != "" && registry.UnderWay(peer.Record)
		if goesBack && !isOwn && !isWritten(peer) {
			g.units = append(g.units, peer)
		}
	}
	return ro.conclude(g, verdict, now)
}
