package container

import (
	"bytes"
	"strings"
)

// Setting is an assignment in a unit file.
type Setting struct {
	Section, Key, Value string
	Line                int
}

// Rewrite returns a unit file, which has no syntax error, with the values that change returns.
// Every setting keeps its line number: one that was continued and changes is put on its first
// line, and leaves the others empty.
func Rewrite(src []byte, change func(Setting) string) []byte {
	var out bytes.Buffer
	from := 0
	for _, l := range lines(src) {
		if l.header >= 0 {
			continue
		}
		value := change(Setting{l.section, l.key(), l.value(), l.first})
		if value == l.value() {
			continue
		}
		out.Write(src[from:l.start])
		out.WriteString(l.key() + "=" + value)
		from = l.start
		for range l.last - l.first + 1 {
			_, length := cutLine(src[from:])
			from += length
			out.WriteByte('\n')
		}
	}
	out.Write(src[from:])
	return out.Bytes()
}

// ChangeBare changes a value that is taken literally, and keeps the quotes around it.
func ChangeBare(value string, change func(string) string) string {
	text := bare(value)
	if text == value {
		return change(text)
	}
	return value[:1] + change(text) + value[:1]
}

// ChangeWords changes the words of a value that is quoted like a command line. change gets each
// command's words without their quotes, and changes them in place. Words that it leaves alone
// stay as they were written.
func ChangeWords(value string, change func(words []string)) string {
	var out strings.Builder
	from := 0
	for _, command := range spans(value) {
		words := make([]string, len(command))
		for i, s := range command {
			words[i] = s.text
		}
		change(words)
		for i, s := range command {
			if words[i] != s.text {
				out.WriteString(value[from:s.from] + quote(words[i]))
				from = s.to
			}
		}
	}
	return out.String() + value[from:]
}

// span is a word, and where it is written.
type span struct {
	text     string
	from, to int
}

// spans finds the words of each command in a value; none if its quotes are not closed.
func spans(value string) (commands [][]span) {
	var words []span
	for at := 0; at < len(value); at++ {
		if strings.IndexByte(blank, value[at]) >= 0 {
			continue
		}
		s := span{from: at, to: wordEnd(value, at)}
		at = s.to
		if value[s.from:s.to] == ";" {
			commands, words = append(commands, words), nil
			continue
		}
		read, err := split(value[s.from:s.to])
		if err != nil || len(read) != 1 {
			return nil
		}
		s.text = read[0]
		words = append(words, s)
	}
	return append(commands, words)
}

// wordEnd is where the word ends that begins at an offset.
func wordEnd(value string, at int) int {
	for quoted := byte(0); at < len(value); at++ {
		switch c := value[at]; {
		case c == '\\' && at+1 < len(value) && strings.IndexByte(blank, value[at+1]) < 0:
			at++
		case c == quoted:
			quoted = 0
		case quoted == 0 && (c == '"' || c == '\''):
			quoted = c
		case quoted == 0 && strings.IndexByte(blank, c) >= 0:
			return at
		}
	}
	return at
}
