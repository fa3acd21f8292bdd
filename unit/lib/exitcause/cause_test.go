package exitcause

import (
	"errors"
	"fmt"
	"testing"
)

func TestOnlyACallerThatAsksGetsTheCause(t *testing.T) {
	err := fmt.Errorf("pull: %w", Unsigned.Mark(errors.New("refused")))
	if got := Code(err); got != 1 {
		t.Errorf("a user gets the exit code %d", got)
	}
	t.Setenv(variable, "1")
	if got := Of(Read(Code(err), errors.New("any words"))); got != Unsigned {
		t.Errorf("the caller gets the cause %d", got)
	}
}
