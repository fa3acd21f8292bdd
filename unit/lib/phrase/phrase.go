package phrase

import (
	"fmt"
	"strings"
	"unicode"
)

// FreeImages is the advice for a full disk. Images of old releases have names, so it takes --all.
const FreeImages = "nsrun prune --all removes the images that no container uses"

// NamesMax is how many units one message names.
const NamesMax = 3

// FirstOf lists at most limit names, and counts the others.
func FirstOf[T ~string](names []T, limit int) string {
	if len(names) <= limit {
		return Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", Join(names[:limit], ", "), len(names)-limit)
}

// SomeOf lists at most [NamesMax] names, and counts the others.
func SomeOf[T ~string](names []T) string { return FirstOf(names, NamesMax) }

// Join is [strings.Join] for names of any type.
func Join[T ~string](names []T, sep string) string {
	words := make([]string, len(names))
	for i, name := range names {
		words[i] = string(name)
	}
	return strings.Join(words, sep)
}

// Printable keeps control characters and tabs out of a table.
func Printable(c rune) rune {
	if unicode.IsControl(c) {
		return ' '
	}
	return c
}

// ShellWord quotes text for a command that the user may paste into a shell.
func ShellWord(text string) string {
	if !strings.ContainsAny(text, " \t\n\"'\\`$&|;<>()*?[]{}#~!") {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
