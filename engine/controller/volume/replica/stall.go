package replica

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// stalls replaces a primary that is alive, but makes no progress.
type stalls struct{ *decider }

func (k *decider) stalls() stalls { return stalls{k} }

// A live primary that has stalled for 30 s is dismissed, in three steps:
//
//  1. An election closes its term, and compares the other copies. Its units run on.
//  2. When nothing else keeps a standby from being promoted, the record names the units to kill.
//  3. The primary reports that it has killed them, and the standby is promoted.
//
// So a primary whose standbys turn out to be unfit has stopped nothing.

// recoveryGap is how much later than its standby a primary may recover from a hang of their shared storage.
const recoveryGap = 10 * time.Second

func failsRounds(s *registry.Stall) bool { return s.GetCause() == registry.StallCause_STALL_ROUNDS }

// noteDismissals deletes those that have ended.
func (k stalls) noteDismissals() {
	maps.DeleteFunc(k.d.Dismissals, func(id string, _ *registry.Dismissal) bool {
		switch {
		case k.d.DismissalOf(id) == nil, !slices.Contains(k.d.Machines(), id):
			return true
		case id == k.d.Primary:
			return k.mayGoOn()
		}
		return k.current(id) != nil && k.current(id).Live == nil // no container has the volumes any more
	})
	for _, d := range k.d.Dismissals { // a unit without the volumes may start there again
		d.Units = slices.DeleteFunc(d.Units, func(name string) bool { return !slices.Contains(k.d.Users, name) })
	}
}

// mayGoOn says that a dismissed primary is to take part in the election after all. A disk or a service
// has recovered if the primary reports the election's term. Rounds rest in an election, so their
// primary goes on only if no standby takes over.
func (k stalls) mayGoOn() bool {
	if k.current(k.d.Primary) == nil || k.stallOf(k.d.Primary) != nil {
		return false
	}
	if !failsRounds(k.d.DismissalOf(k.d.Primary).Stall) {
		return true
	}
	return k.hasLasted(Condition{k.d.Primary, "dismissed"}, brokenAfter)
}

// isToDismiss says that the primary has stalled for long enough, and that an election may replace it.
func (k stalls) isToDismiss() bool {
	stall := k.stallOf(k.d.Primary)
	if stall == nil || k.isDismissed(k.d.Primary) || k.d.Phase == registry.DatasetPhase_DATASET_RECOVERING {
		return false
	}
	isDue := k.hasLasted(k.stalled(), registry.StallMax-registry.StallReportAfter)
	switch {
	case len(k.d.Standbys) == 0:
		return false
	case k.State.Dataset.AcceptLoss:
		return true
	case stall.Cause == registry.StallCause_STALL_SERVICE && len(k.d.ConfirmsFor) == 0:
		return false // its units serve, and no answer needs the service
	case k.Manual, !k.Wanted:
		return false
	}
	hasHeir := slices.ContainsFunc(k.d.Standbys, k.mayTakeOver)
	isReplaceable := hasHeir && k.hasLasted(Condition{k.d.Primary, "replaceable"}, recoveryGap)
	return isDue && isReplaceable
}

func (k stalls) stalled() Condition { return Condition{k.d.Primary, "stalled"} }

// mayTakeOver judges a standby by what is known before an election.
func (k stalls) mayTakeOver(id string) bool {
	isSound := flawOf(id, Fit{}, k.Reports[id], nil).why == ""
	return slices.Contains(k.listedStandbys(), id) && k.offersWholeCopy(id) && isSound && k.canRunAfter(id)
}

// canRunAfter says that the units would run again after a standby's promotion. A standby that is
// cordoned, or does not fit, passes the dataset on to another machine.
func (k stalls) canRunAfter(promoted string) bool {
	fits := func(id string) bool { return refuses(id, k.Reports, k.Cluster) == "" }
	if failsRounds(k.stallOf(k.d.Primary)) { // such a primary looks sound as a standby, and would get the dataset back
		return fits(promoted)
	}
	return slices.ContainsFunc(k.d.Standbys, fits) || k.standbys().nextStandby() != ""
}

// dismiss is the first step. An election may be under way, if the primary was lost for a while.
func (k stalls) dismiss() {
	stall := k.stallOf(k.d.Primary)
	lasted := k.age(k.stalled()) + registry.StallReportAfter
	if !k.d.InElection() {
		k.begin(registry.DatasetPhase_DATASET_ELECTING)
		k.election().carryPromotion()
	}
	k.addDismissal(k.d.Primary, &registry.Dismissal{Term: k.d.Term, Stall: stall, StalledMs: lasted.Milliseconds()})
}

func (k stalls) addDismissal(id string, d *registry.Dismissal) {
	if k.d.Dismissals == nil {
		k.d.Dismissals = map[string]*registry.Dismissal{}
	}
	k.d.Dismissals[id] = d
}

// dismissHungSuccessor lets the units return to the primary after a failed hand-over. The successor
// may be unable to report them as gone. It need not kill them, since they start only on a primary.
func (k stalls) dismissHungSuccessor() {
	if !k.d.Stayed || k.d.Phase != registry.DatasetPhase_DATASET_SERVING {
		return
	}
	for _, id := range without(k.d.Machines(), k.d.Primary) {
		r := k.Reports[id]
		hasMissedTerm := r.HasHungDisk() && k.current(id) == nil
		if hasMissedTerm && r.Live == nil && k.d.Dismissals[id] == nil {
			k.addDismissal(id, &registry.Dismissal{Term: k.d.Term, Stall: r.Stall, Units: slices.Clone(k.d.Users)})
		}
	}
}

// awaitsKill is the second step. It returns false once the best copy may be promoted.
func (k stalls) awaitsKill() bool {
	d := k.d.DismissalOf(k.d.Primary)
	hasKilled := k.Reports[k.d.Primary].GetKilledIn().Compare(k.d.Term) == 0
	switch {
	case d == nil, len(k.d.Users) == 0:
		return false
	case !hasKilled && !k.isDismissed(k.d.Primary): // it is lost by now, and its lease has ended the units
		d.Units = nil
		return false
	case len(d.Units) == 0:
		d.Units = slices.Clone(k.d.Users)
	}
	if hasKilled {
		return false
	}
	k.d.Waits = k.machine(k.d.Primary).Name + " has not reported yet that it has killed the units"
	return true
}

// isPassedOver says that an election need not wait for a stalled standby, which can't store its term.
func (k stalls) isPassedOver(id string) bool {
	hasAnswered := func(other string) bool { return k.machine(other).Ready && k.current(other).HasData() }
	return k.stallOf(id) != nil && slices.ContainsFunc(k.d.Members(), hasAnswered)
}

// hungMs is for how long the primary's disk had taken no write when the primary was last heard.
func (k stalls) hungMs(best string) int64 {
	hung := k.Reports[best].GetPrimaryHungMs()
	if d := k.d.DismissalOf(k.d.Primary); d.GetStall().GetCause() == registry.StallCause_STALL_DISK {
		return max(hung, d.StalledMs)
	}
	return hung
}

// describeStall ends a failover's event with its cause, if that is a stall.
func (k stalls) describeStall(best string) string {
	primary := k.machine(k.d.Primary).Name
	if hung := time.Duration(k.hungMs(best)) * time.Millisecond; hung > 0 {
		return fmt.Sprintf("; the disk of %s had taken no writes for %d s", primary, hung/time.Second)
	}
	if d := k.d.DismissalOf(k.d.Primary); d != nil {
		return "; " + d.Stall.Describe(primary)
	}
	return ""
}
