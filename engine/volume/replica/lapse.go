package replica

import (
	"fmt"
	"time"
)

// firstCopyMax is how long a new dataset may lack its first standby before that counts as a lapse.
const firstCopyMax = 30 * time.Second

// noteLapse records the beginning and the end of a time in which confirm=replicated has no standby.
func (k *decider) noteLapse() {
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
		k.Event = "answers are confirmed without a standby, and would be lost with " + k.machine(k.d.Holder).Name
	case !isAlone && wasAlone:
		lasted := max(k.Now.Sub(time.UnixMilli(k.d.LapseUnixMs)), time.Second).Round(time.Second)
		k.d.LapseUnixMs = 0
		k.Event = fmt.Sprintf("answers are no longer confirmed without a standby, after %v", lasted)
		if len(listed) > 0 {
			k.Event += "; " + k.machine(listed[0]).Name + " has their writes"
		}
	}
}

// isStartingUp says that the holder confirms nothing yet, or that its first copy is under way.
func (k *decider) isStartingUp() bool {
	if k.d.Stretch == 0 {
		return true
	}
	hadStandby := len(k.State.Dataset.Confirming.GetStandbys()) > 0 || k.d.Origin != "" || k.d.Lapses > 0
	return !hadStandby && !k.hasLasted(Condition{Kind: "first copy"}, firstCopyMax)
}
