package run

import (
	"slices"
	"strings"
)

// AllFlags is the value of [SystemdDoes] that covers every flag. Any other value is a list of words:
// the name of a flag, which covers all of its values, or the result of [Accepting].
const AllFlags = "1"

// Accepting returns the word of [SystemdDoes] that covers one value of a flag.
func Accepting(f *Flag, value string) string { return f.Name + "=" + value }

// IsDelegated says whether does, the value of [SystemdDoes], covers a value of the flag.
func (f *Flag) IsDelegated(does, value string) bool {
	words := strings.Fields(does)
	return does == AllFlags || slices.Contains(words, f.Name) || slices.Contains(words, Accepting(f, value))
}
