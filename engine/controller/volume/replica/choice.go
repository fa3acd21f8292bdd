package replica

import "slices"

// An operator's promotion begins an election if the primary has stalled, or its disk was set back.
// The operator has then agreed before any copy has answered. The record's successor names the standby
// that the operator expects to take over, and the consent lasts only while that standby can.

// dropStalePromotion forgets a promotion that began no election, because the primary had recovered.
// The same decision can still act on it; see carryPromotion.
func (k election) dropStalePromotion() {
	if !k.d.InElection() && k.Cluster.Machine(k.d.Primary).Ready {
		k.d.AcceptLoss = false
	}
}

// carryPromotion keeps an operator's consent for the election that it leads to. If no standby is the
// obvious choice, the election tells the operator what would be lost, and waits for another promotion.
func (k election) carryPromotion() {
	if chosen := k.expectedStandby(); k.State.Dataset.AcceptLoss && chosen != "" {
		k.d.AcceptLoss = true
		k.d.Successor = chosen
	}
}

// expectedStandby is the standby with the writes that the primary lacks, the only one, or a current one.
func (k election) expectedStandby() string {
	if id := k.Reports[k.d.Primary].GetSetBack().GetStandby(); id != "" {
		return id
	}
	if len(k.d.Standbys) == 1 {
		return k.d.Standbys[0]
	}
	for _, id := range k.d.Standbys {
		if slices.Contains(k.listedStandbys(), id) && k.machine(id).Ready {
			return id
		}
	}
	return ""
}

// checkChoice withdraws the consent if the chosen standby can't take over. Otherwise that consent
// would select the primary's data, an older copy, or none.
func (k election) checkChoice(best string) {
	chosen := k.d.Successor
	if chosen == "" {
		return
	}
	if best == k.d.Primary || !k.offersWholeCopy(chosen) {
		k.d.Successor = ""
		k.d.AcceptLoss = false
	}
}

func awaitedReport(id string) Condition { return Condition{id, "awaited report"} }

// noteAwaitedReports lets the waits for all silent standbys run at once, also before a promotion.
func (k election) noteAwaitedReports() {
	for _, id := range k.d.Standbys {
		if k.machine(id).Ready && k.current(id) == nil {
			k.age(awaitedReport(id))
		}
	}
}

// isGivenUp says that an operator lets the election go on without a live standby's report, and that
// the standby has had the time to send it. A standby that was chosen over a primary whose disk was set
// back is never given up: the operator would repeat the promotion, and so select the other data.
func (k election) isGivenUp(id string) bool {
	if id == k.d.Successor && k.setBack() != nil {
		return false
	}
	return k.d.AcceptLoss && k.hasLasted(awaitedReport(id), brokenAfter)
}
