package replica

import (
	"fmt"
	"time"
)

const (
	// moveProblemMax is how long an operator's move waits for a problem to end, while its units run.
	moveProblemMax = 5 * time.Minute
	// handOverMax is how long units may be down for a move. It leaves a database time to stop.
	handOverMax = 10 * time.Minute
	// handOverPause keeps a drain from stopping the units again right after such a hand-over.
	handOverPause = time.Hour
)

// declineIfStalled ends an operator's move whose successor can't catch up. A slow copy goes on.
func (k moves) declineIfStalled() {
	to := k.d.MoveTo
	report := k.current(k.d.Primary)
	why := ""
	switch problem := report.GetStandbyProblems()[to]; {
	case to == "" || report.GetCaughtUp() == to:
	case problem != "":
		why = k.machine(to).Name + ": " + problem
	case k.inSync(to):
		why = report.GetProblem()
	}
	if why != "" && k.hasLasted(Condition{to, "stalled move"}, moveProblemMax) {
		k.decline(why)
	}
}

// undoIfStalled gives the primary its units back if a hand-over can't end.
func (k moves) undoIfStalled() {
	from := k.machine(k.d.Primary).Name
	why := k.Cluster.Occupied(k.d.Primary)
	if why == "" {
		if !k.hasLasted(Condition{k.d.Successor, "hand-over"}, handOverMax) {
			return
		}
		why = fmt.Sprintf("its last writes have not left %s in %.0f minutes; see what still uses it there: nsrun ps",
			from, handOverMax.Minutes())
		k.age(k.timedOut())
	}
	k.Event = fmt.Sprintf("stays on %s: the move to %s failed: %s", from, k.machine(k.d.Successor).Name, why)
	k.decline(why)
	k.stay()
}

func (k moves) timedOut() Condition { return Condition{k.d.Primary, "hand-over timed out"} }

// pausesMoves says that only an operator may begin a move now. A new leader tries once more.
func (k moves) pausesMoves() bool {
	since, hasTimedOut := k.Since[k.timedOut()]
	return hasTimedOut && k.Now.Sub(since) < handOverPause && !k.hasLasted(k.timedOut(), handOverPause)
}
