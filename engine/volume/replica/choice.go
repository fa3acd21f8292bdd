package replica

// An operator's promotion can begin an election: when the holder has stalled, or its disk was set
// back. The operator then agreed before any copy had answered, so the first answer must not decide.

// isGivenUp says that an operator lets the election go on without a live standby's report, and that
// the standby has had the time to send it.
func (k *decider) isGivenUp(id string) bool {
	awaited := Condition{id, "awaited report"}
	k.age(awaited) // the time before a promotion counts, too
	return k.d.AcceptLoss && k.hasLasted(awaited, brokenAfter)
}

// checkChoice withdraws an operator's choice of a standby over a holder that was set back, if that
// standby can't take over. Otherwise the same consent would select the holder's data.
func (k *decider) checkChoice(best string) {
	chosen := k.d.Successor
	if chosen == "" {
		return
	}
	if best == k.d.Holder || !k.offersWholeCopy(chosen) {
		k.d.Successor = ""
		k.d.AcceptLoss = false
	}
}
