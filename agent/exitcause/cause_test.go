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

func TestWordsAreReadOnlyFromOlderPrograms(t *testing.T) {
	t.Setenv(variable, "1")
	for message, want := range map[string]Cause{
		"refused: a rule needs a signature of sha256:1 by key 2: it has no signature":                Unsigned,
		"refused: a rule needs a signature of sha256:1 by key 2: ask for signatures: unexpected EOF": SignaturesUnreachable,
		"join: this machine already belongs to cluster c1; if it is a clone":                         AlreadyJoined,
		"rows: unexpected EOF": Truncated,
		"connection refused":   Other,
	} {
		err := errors.New(message)
		if got := Of(Read(1, err)); got != want {
			t.Errorf("%s: got %d from an older program, want %d", message, got, want)
		}
		if got := Of(Read(Code(err), err)); got != Other {
			t.Errorf("%s: got %d from a program that only quotes these words", message, got)
		}
	}
}
