// This file is the disruption budget of rollouts. Units with the same Quorum= are the members of a
// replicated store, such as etcd, which works only while a majority of them runs. Each member may
// have a rollout of its own, and two rules connect these rollouts:
//
//   - An instance is not updated while its restart would leave the store without a majority.
//   - If the new version fails on one member, the other members are rolled back too.
//
// A version has settled on a machine when it has been healthy there for its settle time.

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

// settlingTimeout is how long, beyond its settle time, a member may delay the others before users are told.
const settlingTimeout = 2 * time.Minute

// quorumWait records that a unit's update waits for other members of its store.
type quorumWait struct {
	reason      string
	since       time.Time
	gracePeriod time.Duration // a shorter wait is normal
	isReported  bool          // the grace period is over, so the status of the unit shows the reason
}

// awaitsQuorum reports whether the update of an instance must wait, because its restart could cost
// a store its majority. It adds the reason to waits.
func (ro *Controller) awaitsQuorum(g *group, c unitInstance, waits map[unit.Name]quorumWait, now time.Time) bool {
	members := ro.membersStoppedBy(c)
	if len(members) == 0 {
		return false
	}
	// A held rollout may update only its first instance, unless it is rolling back. If each member has
	// its own rollout, all are first, and all would restart. So a running member waits.
	if g.Held && !g.Back && ro.Cluster.Unit(c.unit).Active {
		return true
	}
	wait := ro.Cluster.QuorumWait(members...)
	if wait == nil && !g.Back && ro.mayBePartitioned(c.machine) {
		wait = ro.waitBehindPartition(members, now)
	}
	if wait == nil {
		return false
	}
	gracePeriod := g.Settle + settlingTimeout
	if wait.Lasting {
		gracePeriod = rolling.FailingTimeout // a failed member is down for a moment before its rollback begins
	}
	waits[c.unit] = quorumWait{reason: wait.Text, gracePeriod: gracePeriod}
	return true
}

// mayBePartitioned reports whether a machine does not respond, and nobody has confirmed its death.
// Its units may still be running.
func (ro *Controller) mayBePartitioned(id registry.MachineID) bool {
	m := ro.Machines.ByID[id]
	return m != nil && m.Registered() && m.Known.State != placement.Ready && m.Away.GetConfirmedBy() == ""
}

// waitBehindPartition returns why members on an unresponsive machine can't be updated yet; nil if they
// can. They would restart whenever the partition ends, which nobody can foresee. So they are updated
// last, when no other member has a restart ahead that could coincide with theirs.
func (ro *Controller) waitBehindPartition(members []unit.Name, now time.Time) *majority.Wait {
	for _, member := range members {
		for _, peer := range ro.Cluster.QuorumPeers(member) {
			if !slices.Contains(members, peer) && ro.hasPendingRestart(ro.Records.Unit(peer), now) {
				text := fmt.Sprintf("its machine does not answer, and at its return %s could restart together with %s; bring the machine back, or confirm that it is dead", member, peer)
				return &majority.Wait{Text: text, Lasting: true}
			}
		}
	}
	return nil
}

// hasPendingRestart reports whether a unit still has to restart for a new version, or has not settled since.
func (ro *Controller) hasPendingRestart(u *state.Unit, now time.Time) bool {
	for id, a := range u.Assigned.All() {
		if !a.Live() || ro.Machines.Entry(id).Away.GetConfirmedBy() != "" {
			continue
		}
		hasUnreadOrder := ro.mayBePartitioned(id) && u.Observed.At(id).GetGeneration() < a.Generation
		if hasUnreadOrder || ro.Waiting(u, id) != nil || ro.IsChanging(u, id, now) {
			return true
		}
	}
	return false
}

// membersStoppedBy returns the members of stores that stop when an instance is updated.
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
	// A change of Copies= moves volumes into or out of the pool, which also restarts their other users.
	changesPool := old.Options.Replication().Copies != next.Options.Replication().Copies
	return ro.Cluster.MembersRestartedBy(c.unit, c.machine, changesPool)
}

// recordWaits stores the present waits of a template or unit, and keeps the start time of those that
// continue. It returns the units whose wait has begun or ceased to be reported.
func (r *familyState) recordWaits(waits map[unit.Name]quorumWait, now time.Time) (changed []unit.Name) {
	for name, s := range waits {
		was := r.waits[name]
		s.since = now
		if was.reason == s.reason {
			s.since = was.since
		}
		s.isReported = now.Sub(s.since) >= s.gracePeriod
		waits[name] = s
		if s.isReported && !was.isReported {
			changed = append(changed, name)
		}
	}
	for name, was := range r.waits {
		if was.isReported && !waits[name].isReported {
			changed = append(changed, name)
		}
	}
	r.waits = waits
	return changed
}

// Stalled returns why a unit's update has waited for its store for too long; empty if it has not.
func (ro *Controller) Stalled(name unit.Name) string {
	if len(ro.byFamily) == 0 {
		return ""
	}
	if r := ro.byFamily[rolling.FamilyOf(name)]; r != nil && r.waits[name].isReported {
		return "its restart waits: " + r.waits[name].reason
	}
	return ""
}

// IsChanging reports whether an instance is about to be updated, or was updated and has not settled.
// A store can't count on such a member.
func (ro *Controller) IsChanging(u *state.Unit, id registry.MachineID, now time.Time) bool {
	c := unitInstance{u.Name, id}
	a := u.Assigned.At(id)
	phase := rolling.PhaseOf(u.Record)
	switch {
	case phase == rolling.Settled || !a.Live():
		return false
	case !rolling.HasVersion(u.Record, a.Assignment):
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
	hasSettled := seen.state == rolling.Healthy && settle.HasSettled(seen.Since, ro.SettleOf(u), u.WatchOn(id), now)
	return seen.Run.Generation != a.Generation || !hasSettled && seen.state != rolling.Finished
}

// concludeWithPeers returns the changes that end a rollout. After a failure, they also roll back the
// unsettled versions of the store's other members. That is one transaction, so no leader can update
// the next member in between. earlier are the changes of this pass; no record may be written twice.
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
		mustRollBack := verdict.Why != "" && registry.UnderWay(peer.Record)
		if mustRollBack && !isOwn && !isWritten(peer) {
			g.units = append(g.units, peer)
		}
	}
	return ro.conclude(g, verdict, now)
}
