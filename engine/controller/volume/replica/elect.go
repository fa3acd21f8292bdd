package replica

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/lineage"
)

// election compares the replicas after a primary has failed, and promotes the newest one once that is safe.
type election struct{ *decider }

func (k *decider) election() election { return election{k} }

// position is how new a machine's data is. A writable copy is newer than all snapshots of its term.
func position(r *registry.DatasetReplica) registry.SnapshotID {
	newest := registry.ParseSnapshotID(r.GetNewest())
	if live := r.GetLive(); live != nil && live.Compare(newest.Term()) >= 0 {
		return registry.SnapshotID{Epoch: live.Epoch, Count: live.Count, Sequence: math.MaxUint64}
	}
	return newest
}

// elect promotes the newest copy, once it is certain which that is.
func (k election) elect() {
	k.addReported()
	k.noteAwaitedReports()
	if id := k.recallRetiring(); id != "" {
		k.d.Waits = k.machine(id).Name + " has not reported its copy yet"
		return
	}
	best, absent := "", ""
	for _, id := range k.d.Members() {
		switch m, r := k.machine(id), k.current(id); {
		case m.Removed:
		case !m.Ready:
			if absent == "" || !m.Fenced {
				absent = id
			}
		case r == nil:
			k.d.Waits = m.Name + " has not reported its copy yet"
			if id == k.d.Primary || k.d.Phase == registry.DatasetPhase_DATASET_RECOVERING {
				return // it may be writing
			}
			if !k.isGivenUp(id) && !k.isDispensable(id) {
				return
			}
			absent = cmp.Or(absent, id)
		case r.HasData() && (best == "" || k.compareCopies(r, k.Reports[best]) > 0):
			best = id
		case r.HasData() && k.compareCopies(r, k.Reports[best]) == 0 && k.isReadier(id, best):
			best = id
		}
	}
	k.checkChoice(best)
	if last := k.newestDropped(); best+absent == "" && last != "" && k.d.AcceptLoss {
		best, k.d.Standbys, k.d.Dropped = last, append(k.d.Standbys, last), without(k.d.Dropped, last)
	}
	if k.d.Waits = k.obstacle(best, absent); k.d.Waits != "" {
		return
	}
	if k.stalls().awaitsKill() {
		return
	}
	if best == "" { // there never was data, or an operator has given it up
		k.Decision.Dataset = nil
		return
	}
	origin := k.Reports[best].Newest
	var heldSince *registry.Term
	switch {
	case best == k.d.Primary && k.setBack() != nil:
		k.Event = "goes on with the older copy on " + k.machine(best).Name
	case k.Reports[best].Live == nil, best != k.d.Primary && k.d.Phase == registry.DatasetPhase_DATASET_ELECTING:
		k.Event = fmt.Sprintf("the copy on %s takes over from %s; %s", k.machine(best).Name, k.machine(k.d.Primary).Name, k.lossLimit().describeLoss(best))
		if k.d.Phase == registry.DatasetPhase_DATASET_ELECTING {
			k.Event += k.confirmations().describeConfirmed(best)
		}
	case best == k.d.Primary:
		origin, heldSince = k.d.Origin, lineage.HeldSince(k.d)
	}
	if best != k.d.Primary && k.Event != "" {
		k.Event += k.stalls().describeStall(best)
	}
	if k.Event != "" && k.setBack() != nil {
		k.Event += "; the disk of " + k.machine(k.d.Primary).Name + " was set back"
	}
	recovering := k.d.Phase == registry.DatasetPhase_DATASET_RECOVERING
	if k.promote(best, origin); recovering { // standbys that the record doesn't know go, unless they are chosen again
		k.standbys().keepCopies()
		k.d.Dropped = append(k.d.Dropped, slices.DeleteFunc(k.strangers(), func(id string) bool { return slices.Contains(k.d.Dropped, id) })...)
	} else {
		k.d.HeldSince = heldSince
	}
}

// isDispensable says that an election has waited long enough for a standby that had stopped taking
// snapshots, and is behind one that has answered. With a full or hung disk, it never reports.
func (k election) isDispensable(id string) bool {
	if k.stalls().isPassedOver(id) {
		return true
	}
	last := k.Reports[k.d.Primary]
	wasBehind := last.GetStandbyProblems()[id] != "" && !slices.Contains(last.GetInSync(), id)
	return wasBehind && slices.ContainsFunc(last.GetInSync(), k.offersWholeCopy) && k.hasLasted(Condition{id, "unreported"}, brokenAfter)
}

// addReported adds the machines that members know, and a restored record doesn't. Any machine can
// claim to have a copy, so the others count only once an operator has agreed.
func (k election) addReported() {
	if k.d.Phase != registry.DatasetPhase_DATASET_RECOVERING {
		return
	}
	add := func(id string) {
		if id != "" && !k.machine(id).Removed && !slices.Contains(k.d.Members(), id) {
			k.enlist(id)
		}
	}
	if k.d.AcceptLoss {
		for _, id := range k.strangers() {
			add(id)
		}
	}
	for i := 0; i < len(k.d.Members()); i++ {
		if r := k.Reports[k.d.Members()[i]]; r.HasData() {
			add(r.Primary)
			for _, id := range r.Standbys {
				add(id)
			}
		}
	}
}

// doubt says why a restored record's members may lack the newest copy; empty: nothing suggests that.
func (k election) doubt(best string) string {
	for _, id := range k.strangers() {
		if k.Reports[id].Term == nil {
			return k.machine(id).Name + " has a copy that it has not read yet; wait for it, or turn it off and go on"
		}
		if best == "" || k.Reports[id].PrimaryTerm.Compare(k.Reports[best].PrimaryTerm) > 0 {
			return k.machine(id).Name + " reports a newer copy that the restored cluster store doesn't know; to use the newest copy"
		}
	}
	// A later primary has its data from the last known one, or from a standby that this had noted.
	last := k.Reports[best].GetPrimary()
	for _, id := range append([]string{last}, k.Reports[last].GetStandbys()...) {
		switch m, r := k.machine(id), k.current(id); {
		case id == "":
		case m.Removed:
			return m.Name + " had a copy, and is not in the restored cluster store; bring it back, or go on without it"
		case r != nil && r.PrimaryTerm == nil:
			return m.Name + " no longer has its copy, so a machine that the restored cluster store doesn't know may have a newer one; wait until all are back, or go on"
		}
	}
	return ""
}

// obstacle says why the best copy can't be promoted; empty: it can. absent is a member that does
// not answer, if possible one that may still be writing.
func (k election) obstacle(best, absent string) string {
	primary, gone := k.machine(k.d.Primary), k.machine(absent)
	recovering := k.d.Phase == registry.DatasetPhase_DATASET_RECOVERING
	mayHaveStarted := k.d.Started || recovering // a restored registry misses a start after its backup
	restore := "restore the backup: see clusterctl restore --help"
	promote := "clusterctl volume promote " + k.d.Volumes[0]
	switch {
	case recovering && !k.d.AcceptLoss && k.doubt(best) != "":
		return k.doubt(best) + ": " + promote
	case !recovering && k.torn(best) != "":
		return k.torn(best)
	case best == "" && absent != "" && k.d.LastBackup() != 0:
		return "no reachable machine has a complete copy; bring " + gone.Name + " back, or " + restore
	case best == "" && absent != "":
		return "no reachable machine has a complete copy; " + gone.Name + " must return"
	case best == "" && k.newestDropped() != "":
		last := k.newestDropped()
		return fmt.Sprintf("only %s has a copy, from when it was a standby; if the pool of %s can't be brought back, accept that %s: %s", k.machine(last).Name, primary.Name, k.lossLimit().describeLoss(last), promote)
	case best == "" && k.d.LastBackup() != 0 && !k.d.AcceptLoss:
		return "no machine has a copy; " + restore
	case best == "" && mayHaveStarted && !k.d.AcceptLoss:
		if k.d.Backup != nil { // the primary may have been lost before it reported its first one
			return "no machine has a copy, and no backup is recorded; begin with new volumes, which wait for a restore if the repository has one: " + promote
		}
		return "no machine has a copy; if the pool of " + primary.Name + " can't be brought back, begin with empty volumes: " + promote
	case best == "":
		return ""
	case recovering && absent != "" && !gone.Fenced:
		return "the cluster store was restored, and " + gone.Name + " may be writing to a newer copy; once that machine is off, confirm it: clusterctl machine confirm-dead " + gone.Name
	case recovering && k.grants().recoveryObstacle() != "":
		return k.grants().recoveryObstacle()
	case recovering && absent != "" && !k.d.AcceptLoss:
		return "the cluster store was restored, and " + gone.Name + " may have a newer copy; to go on without it: " + promote
	case best == k.d.Primary && k.setBack() != nil && !k.d.AcceptLoss:
		return "the disk of " + primary.Name + " was set back, and no reachable machine has a newer copy; bring one back, or go on with the older data: " + promote
	case recovering || best == k.d.Primary:
		return ""
	case !primary.Ready && !k.grants().hasLapsed() && !primary.Removed:
		return primary.Name + " may be writing to it again"
	case k.grants().grantObstacle() != "":
		return k.grants().grantObstacle()
	case !k.d.AcceptLoss && k.missedBarrier(best):
		return fmt.Sprintf("the copy on %s may lack the work of a release's job, or a restore; %saccept that, and repeat the work: %s", k.machine(best).Name, k.waitOr(), promote)
	case k.confirmations().confirmedObstacle(best, absent) != "":
		return k.confirmations().confirmedObstacle(best, absent)
	case k.setBack() != nil && absent == "" && !k.Reports[best].Partial: // there is no better copy to wait for
		return ""
	case k.confirmations().ignoresMaxLoss(): // the copy has its proof
		return ""
	case k.d.AcceptLoss || k.lossLimit().withinLimit(best):
		return ""
	}
	return fmt.Sprintf("the copy on %s may be further behind than MaxLoss=%v; %saccept that %s: %s",
		k.machine(best).Name, k.lossLimit().maxLoss(), k.waitOr(), k.lossLimit().describeLoss(best), promote)
}

// waitOr begins the advice to accept a loss. It is empty if the primary was removed, and so can't return.
func (k election) waitOr() string {
	primary := k.machine(k.d.Primary)
	if primary.Removed {
		return ""
	}
	return "wait for " + primary.Name + ", or "
}

// compareCopies is positive if a has the newer data. A descendant is newer than its ancestor. Of two
// branches, the one that an operator chose or a primary lost with its disk is newer, or else the one
// that was served last.
func (k election) compareCopies(a, b *registry.DatasetReplica) int {
	ofA := lineOf(a)
	ofB := lineOf(b)
	forA := ofA.Contains(ofB)
	forB := ofB.Contains(ofA)
	if !forA && !forB {
		preferred := cmp.Or(k.d.Successor, k.Reports[k.d.Primary].GetSetBack().GetStandby())
		lost := lineOf(k.current(preferred))
		forA = ofA.Contains(lost)
		forB = ofB.Contains(lost)
		if forA == forB {
			forA = ofA.ServedAfter(ofB)
			forB = ofB.ServedAfter(ofA)
		}
	}
	switch {
	case len(ofA) == 0 || len(ofB) == 0 || forA == forB:
		return position(a).Compare(position(b))
	case forA:
		return 1
	}
	return -1
}

// lineOf is the descent of a copy in an election; empty if that is not known.
func lineOf(r *registry.DatasetReplica) lineage.Line {
	if r.GetLive() != nil && r.Line == "" {
		return nil
	}
	served := registry.SnapshotID{Epoch: r.GetLive().GetEpoch(), Count: r.GetLive().GetCount()}
	return lineage.Parse(r.GetLine()).At(registry.ParseSnapshotID(r.GetNewest())).At(served)
}

// isReadier says that of two equally new copies, the first is the better primary.
func (k election) isReadier(id, other string) bool {
	damaged := k.Reports[id].GetDamage() != ""
	if otherDamaged := k.Reports[other].GetDamage() != ""; damaged != otherDamaged {
		return otherDamaged
	}
	if k.standbys().flaw(id).why == "" && k.standbys().flaw(other).why == "" {
		return !k.machine(id).Crowded && k.machine(other).Crowded
	}
	return k.standbys().flaw(id).why == "" && k.standbys().flaw(other).why != ""
}
