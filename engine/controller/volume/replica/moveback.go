package replica

import "time"

// On two machines, units that run away from the only control machine stop when either machine dies.
// So a dataset that has left that machine for a drain or a reboot moves back afterwards.

// returnAfter is how long the control machine must have been fit, so that its next reboot or an
// operator's move can come first.
const returnAfter = 30 * time.Second

// noteWayBack is called as a hand-over succeeds.
func (k moves) noteWayBack() {
	k.d.ReturnTo = ""
	if from := k.machine(k.d.Primary); from.LeadsPair && from.Leaving && k.d.MoveTo == "" {
		k.d.ReturnTo = k.d.Primary
	}
}

// wayBack returns the control machine once the dataset is to move back there; empty otherwise.
func (k moves) wayBack() string {
	to := k.d.ReturnTo
	if to == "" {
		return ""
	}
	isOverruled := k.d.MoveTo != "" || k.Manual
	if isOverruled || to == k.d.Primary || !k.machine(to).LeadsPair {
		k.d.ReturnTo = ""
		return ""
	}
	isFit := !k.machine(to).Leaving && k.inSync(to) && k.standbys().flaw(to).why == ""
	if isFit && CanMove(k.d, to, k.Reports, k.Cluster) && k.hasLasted(Condition{to, "way back"}, returnAfter) {
		return to
	}
	return ""
}
