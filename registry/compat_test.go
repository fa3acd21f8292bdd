package registry

import "testing"

func TestReasonsAreReadFromWordsOnlyWithoutAKind(t *testing.T) {
	for _, want := range []Reason{
		{},
		FailureReason("exit-code 3"),
		PullReason("host:5000/app:1", "e3b0: Downloading"),
		DependencyReason("db.service"),
		{Kind: KindOvertaken, Text: ReasonOvertaken},
		{Kind: KindRestore, Text: ReasonHeld + "rows, which is new"},
		{Kind: KindWait, Text: ReasonChecksBackups + "rows"},
	} {
		o := &Observed{Reason: want.Text}
		if got := o.Cause(); got != want {
			t.Errorf("from an older machine: got %+v, want %+v", got, want)
		}
		o.SetCause(FailureReason(want.Text))
		if o.Cause().IsProgress() {
			t.Errorf("the failure %q counts as progress", want.Text)
		}
	}
}

func TestShortageOfANetwork(t *testing.T) {
	for n, want := range map[*Network]Shortage{
		nil:                             Shortage_SHORTAGE_UNSPECIFIED,
		{Full: "m2 has not reported"}:   Shortage_SHORTAGE_REPORTS,
		{Full: "it has " + FullNoSlice}: Shortage_SHORTAGE_SLICES,
		{Full: FullNoSlice + FullNoAddress + "web"}:               Shortage_SHORTAGE_ADDRESSES,
		{Full: "other words", Shortage: Shortage_SHORTAGE_SLICES}: Shortage_SHORTAGE_SLICES,
	} {
		if got := n.Lacks(); got != want {
			t.Errorf("%v: got %v, want %v", n, got, want)
		}
	}
}

func TestCancellationOfAnOperation(t *testing.T) {
	for o, want := range map[*Operation]bool{
		{}:                                 false,
		{Failure: "timed out"}:             false,
		{Failure: FailureCanceled + "ada"}: true,
		{Failure: "other words", Cancellation: "other words"}:     true,
		{Failure: "it was given up", Cancellation: "other words"}: false,
	} {
		if got := o.Canceled(); got != want {
			t.Errorf("%v: got %v, want %v", o, got, want)
		}
	}
}
