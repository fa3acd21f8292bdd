package registry

import "testing"

// If this fails, restore the constant: stored records and archived events have its words.
func TestCodesAreUnchanged(t *testing.T) {
	for _, s := range []struct{ got, want string }{
		{ReasonFound, "found"},
		{WhyFleetStop, "stopped through fleet's API"},
		{ChangeMove, "move asked for"},
		{RefusalReason(RuleUnfit, "why"), "unfit(why)"},
	} {
		if s.got != s.want {
			t.Errorf("got %q, want %q", s.got, s.want)
		}
	}
}

func TestReasonWithoutAKindIsAFailure(t *testing.T) {
	o := &Observed{Reason: "pulling app: denied"}
	if got := o.Cause(); got != FailureReason(o.Reason) {
		t.Errorf("got %+v", got)
	}
}
