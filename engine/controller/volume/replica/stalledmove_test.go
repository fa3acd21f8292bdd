package replica

import (
	"testing"
	"time"
)

func TestEndlessHandOverIsUndone(t *testing.T) {
	s := newSite(t)
	s.machines["a"] = Machine{Ready: true, Leaving: true}
	s.Reports["a"].CaughtUp = "b"
	s.after(handOverMax-time.Second, "a [b] to b")
	s.after(time.Second, "a [b]")
	s.says(s.events, "have not left a")
	s.Reports["a"].Term = s.Dataset.Term
	s.after(handOverPause-time.Second, "a [b]")
	s.after(time.Second, "a [b] to b")
}

func TestMoveThatCannotBeginIsDeclined(t *testing.T) {
	s := newSite(t)
	s.Dataset.MoveTo = "b"
	s.after(time.Hour, "a [b] to b") // it is only slow
	s.Reports["a"].Problem = "container shell uses it"
	s.after(moveProblemMax, "a [b]")
	s.says(s.Dataset.Declined, "container shell")
}
