package registry

import "time"

// StartWatch is how long a new service is watched, unless its file sets UpdateSettle=.
const StartWatch = 5 * time.Second

// Withholds says that a run lacks the passing check without which its version does not settle.
func (s WatchState) Withholds() bool {
	return s != WatchState_WATCH_NONE && s != WatchState_WATCH_PASSED
}

// Alarms says that the latest check of a watched run has failed, or is overdue.
func (s WatchState) Alarms() bool {
	return s == WatchState_WATCH_DOUBTED || s == WatchState_WATCH_FAILED
}

// MarkSettled notes in next that the version which it replaces has proved good. The caller has seen all
// copies of old serve without a crash.
func MarkSettled(old, next *Unit) {
	isReplaced := len(next.History) > 1 && next.Number != old.GetNumber()
	if !isReplaced || old.GetTarget() != Target_LAUNCHED || Unsettled(old) {
		return
	}
	age := time.Duration(next.ChangedUnixMs-old.ChangedUnixMs) * time.Millisecond
	next.History[1].Settled = age >= StartWatch
}

// ComesBack says that a unit's last change has brought back a version that had settled when it last ran.
func ComesBack(u *Unit) bool {
	kept := u.GetHistory()
	if len(kept) == 0 || kept[0].SubmittedUnixMs != u.ChangedUnixMs {
		return false
	}
	for _, v := range kept[1:] {
		if SameVersion(v, kept[0]) {
			return v.Settled && v.Failed == ""
		}
	}
	return false
}

// IsListenerOverdue says that a former server still does not listen after its time to migrate. o may be nil.
func (o *Observed) IsListenerOverdue() bool { return o.GetNotListening() && o.MigratedUnixUs != 0 }
