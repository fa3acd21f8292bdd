package remote

import (
	"slices"
	"testing"
)

func TestSplitAtEmptyLines(t *testing.T) {
	for text, want := range map[string][]string{
		"A=1\nB=2\n":   {"A=1\nB=2\n"},
		"A=1\n\nA=2\n": {"A=1\n", "A=2\n"},
		"\n\nA=3\n\n":  {"", "", "A=3\n", ""}, // units that don't have the property
	} {
		if got := splitAtEmptyLines(text); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
