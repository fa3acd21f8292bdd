package dns01

import (
	"strings"
	"unicode"
)

// wordMin is the length from which a word of the credentials may be a key or a password.
const wordMin = 8

// redact removes the credentials from a text that a server or a command has written. They may be a
// whole file of settings, so each long word counts, and not only all of them together.
func redact(text string, credentials []byte) string {
	const mark = "[secret]"
	whole := strings.TrimSpace(string(credentials))
	if len(whole) >= wordMin {
		text = strings.ReplaceAll(text, whole, mark)
	}
	isSeparator := func(c rune) bool { return unicode.IsSpace(c) || strings.ContainsRune(`"'=:;,{}`, c) }
	for word := range strings.FieldsFuncSeq(whole, isSeparator) {
		if len(word) >= wordMin {
			text = strings.ReplaceAll(text, word, mark)
		}
	}
	return text
}
