package registry

import "testing"

// If this fails, restore the constant: released programs depend on its words.
func TestSentencesThatReleasesParseAreUnchanged(t *testing.T) {
	for _, s := range []struct{ got, want string }{
		{PendingKeepsVersion, "it goes on with its previous version: "},
		{PendingShouldLeave, "it should leave "},
		{PendingBut, ", but "},
		{DetailNotPinned, "is not MachineID="},
		{ReasonNoMachine, "it can't be placed: "},
		{ReasonLeavesData, "it leaves its data behind in "},
		{WhyHandler, " names it as a handler"},
		{StateReady, "is ready"},
		{StateDead, "is dead"},
		{ReasonOvertaken, "another request took its place"},
		{PullReason("app:1", "line").Text, "pulling app:1: line"},
		{DependencyReason("db.service").Text, "waits for its dependency db.service"},
		{ReasonHeld, "waits for a restore of volume "},
		{Waiting, "waits for "},
		{FullNoSlice + FullNoAddress, "no slice for another machine, and no service address for "},
		{FailureCanceled, "it was canceled by "},
		{DetailLastInstance, " is the last instance of "},
		{NextRestore, "clusterctl restore "},
		{ReasonFound, "found"},
		{WhyFleetStop, "stopped through fleet's API"},
		{WhyVolumeMove, "stopped to move volumes: "},
		{ChangeMove, "move asked for"},
		{StatusMemberDown, "its etcd member is down: "},
		{StatusClone, "a clone: "},
		{RefusalReason(RuleUnfit, "why"), "unfit(why)"},
		{(&RolloutFailure{Unit: "a.service", Cause: "why"}).Text(), "a.service: why"},
		{(&RolloutFailure{Unit: "a.service", Hostname: "m1", Cause: "why"}).Text(), "a.service on m1: why"},
	} {
		if s.got != s.want {
			t.Errorf("got %q, want %q", s.got, s.want)
		}
	}
}
