package registry

import "testing"

func TestCancellationOfAnOperation(t *testing.T) {
	for o, want := range map[*Operation]bool{
		{}:                     false,
		{Failure: "timed out"}: false,
		{Failure: "canceled", Cancellation: "canceled"}:        true,
		{Failure: "it was given up", Cancellation: "canceled"}: false,
	} {
		if got := o.Canceled(); got != want {
			t.Errorf("%v: got %v, want %v", o, got, want)
		}
	}
}
