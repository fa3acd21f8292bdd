package replica

import (
	"fmt"
	"slices"
	"time"
)

// firstCopyMax is how long a new dataset may lack its first standby before that counts as a lapse.
const firstCopyMax = 30 * time.Second

// noteAlone suspends confirm=always from an operator's confirmation that the last standby is dead, until
// a standby has all confirmed writes again. The dataset has the rules of confirm=replicated meanwhile,
// so its primary takes the dead machine off the confirming list before it confirms a write alone.
func (k confirmations) noteAlone() {
	if len(k.d.ConfirmsFor) == 0 { // the record keeps its rules until the stretch ends
		return
	}
	isAlive := func(id string) bool { return !k.machine(id).Confirmed }
	hasStandby := slices.ContainsFunc(k.d.Confirming.GetStandbys(), isAlive)
	k.d.GoesAlone = k.d.ConfirmsAlways && !hasStandby && (k.d.GoesAlone || k.isLastStandbyDead())
	if k.d.GoesAlone {
		k.d.ConfirmsAlways = false
	}
}

// isLastStandbyDead says that a standby is confirmed dead, and that all others are new and empty.
func (k confirmations) isLastStandbyDead() bool {
	standbys := k.d.Standbys
	if len(standbys) == 0 { // a restore from backups drops the former members
		standbys = k.d.Dropped
	}
	isDead := func(id string) bool { return k.machine(id).Confirmed }
	mayHaveData := func(id string) bool { return !isDead(id) && (k.machine(id).Lost || k.Reports[id].HasData()) }
	return !k.d.InElection() && slices.ContainsFunc(standbys, isDead) && !slices.ContainsFunc(k.d.Standbys, mayHaveData)
}

// noteLapse records the beginning and the end of a time in which answers are confirmed without a standby.
func (k confirmations) noteLapse() {
	// A decision has one event. The changed record leads to another decision.
	if k.Event != "" || k.d.InElection() || k.Decision.Dataset == nil {
		return
	}
	listed := k.d.Confirming.GetStandbys()
	isAlone := len(k.d.ConfirmsFor) > 0 && !k.d.ConfirmsAlways && len(listed) == 0
	switch wasAlone := k.d.LapseUnixMs != 0; {
	case isAlone && !wasAlone && !k.isStartingUp():
		k.d.LapseUnixMs = k.Now.UnixMilli()
		k.d.Lapses++
		k.Event = "answers are confirmed without a standby, and would be lost with " + k.machine(k.d.Primary).Name
	case !isAlone && wasAlone:
		lasted := max(k.Now.Sub(time.UnixMilli(k.d.LapseUnixMs)), time.Second).Round(time.Second)
		k.d.LapseUnixMs = 0
		k.Event = fmt.Sprintf("answers are no longer confirmed without a standby, after %v", lasted)
		if len(listed) > 0 {
			k.Event += "; " + k.machine(listed[0]).Name + " has their writes"
		}
	}
}

// isStartingUp says that the primary confirms nothing yet, or that its first copy is under way.
func (k confirmations) isStartingUp() bool {
	if k.d.Stretch == 0 {
		return true
	}
	hadStandby := len(k.State.Dataset.Confirming.GetStandbys()) > 0 || k.d.Origin != "" || k.d.Lapses > 0
	return !hadStandby && !k.hasLasted(Condition{Kind: "first copy"}, firstCopyMax)
}
