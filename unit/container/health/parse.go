package health

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// ParseTest reads a command as docker and podman take it: a line for the shell, a
// JSON list of a program and its arguments, or none. CMD, CMD-SHELL and NONE may
// come in front, as in a Dockerfile.
func ParseTest(value string) ([]string, error) {
	value = strings.TrimSpace(value)
	if strings.HasPrefix(value, "[") {
		if words, ok := jsonStrings(value); ok {
			return fromWords(words)
		}
		if strings.HasPrefix(value, `["`) {
			return nil, suggest.Fix(`not a list that can be read`, `write ["program", "argument"]`)
		}
	}
	first, rest, _ := strings.Cut(value, " ")
	rest = strings.TrimSpace(rest)
	switch strings.ToUpper(first) {
	case "":
		return nil, suggest.Fix("is empty", "write a command, or none")
	case none:
		if rest == "" {
			return []string{none}, nil
		}
	case program, shellLine:
		if rest == "" {
			return nil, errors.New("write a command after " + first)
		}
		if strings.HasPrefix(rest, "[") {
			if words, ok := jsonStrings(rest); ok {
				return fromWords(append([]string{strings.ToUpper(first)}, words...))
			}
		}
		if strings.ToUpper(first) == program {
			return append([]string{program}, strings.Fields(rest)...), nil
		}
		return []string{shellLine, rest}, nil
	}
	return []string{shellLine, value}, nil
}

// fromWords takes a list with or without docker's first word.
func fromWords(words []string) ([]string, error) {
	switch {
	case len(words) == 0 || words[0] == "":
		return nil, suggest.Fix("the list is empty", "write a program into it")
	case strings.ToUpper(words[0]) == none:
		return []string{none}, nil
	case !slices.Contains([]string{program, shellLine}, words[0]):
		if len(words) == 1 { // as in podman
			return []string{shellLine, words[0]}, nil
		}
		return append([]string{program}, words...), nil
	case len(words) < 2:
		return nil, errors.New("write a command after " + words[0])
	}
	return words, nil
}

// jsonStrings reads a JSON list of strings. Package encoding/json would be in the
// memory of every container's start.
func jsonStrings(text string) (words []string, ok bool) {
	rest := skipBlank(strings.TrimPrefix(text, "["))
	if rest == "]" {
		return nil, true
	}
	for {
		word, after, ok := jsonString(rest)
		if !ok {
			return nil, false
		}
		words = append(words, word)
		switch rest = skipBlank(after); {
		case rest == "]":
			return words, true
		case !strings.HasPrefix(rest, ","):
			return nil, false
		}
		rest = skipBlank(rest[1:])
	}
}

func skipBlank(s string) string { return strings.TrimLeft(s, " \t\r\n") }

// jsonString reads one string and returns what follows it.
func jsonString(text string) (word, rest string, ok bool) {
	if !strings.HasPrefix(text, `"`) {
		return "", "", false
	}
	var b strings.Builder
	for i := 1; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			return b.String(), text[i+1:], true
		case c < ' ':
			return "", "", false
		case c != '\\':
			b.WriteByte(c)
			continue
		}
		if i++; i == len(text) {
			break
		}
		if text[i] == 'u' {
			r, length := escaped(text[i+1:])
			if length == 0 {
				return "", "", false
			}
			b.WriteRune(r)
			i += length
			continue
		}
		at := strings.IndexByte(`"\/bfnrt`, text[i])
		if at < 0 {
			return "", "", false
		}
		b.WriteByte("\"\\/\b\f\n\r\t"[at])
	}
	return "", "", false
}

// escaped reads the hexadecimal digits after \u, with a second half if it is one of
// a pair, and returns how long that is.
func escaped(text string) (r rune, length int) {
	half := func(s string) rune {
		if len(s) < 4 {
			return -1
		}
		n, err := strconv.ParseUint(s[:4], 16, 16)
		if err != nil {
			return -1
		}
		return rune(n)
	}
	if r = half(text); r < 0 {
		return 0, 0
	}
	if utf16.IsSurrogate(r) && strings.HasPrefix(text[4:], `\u`) {
		if both := utf16.DecodeRune(r, half(text[6:])); both != '\uFFFD' {
			return both, 10
		}
	}
	return r, 4
}
