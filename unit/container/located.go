package container

import (
	"bytes"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/lazy"
)

// located is a part of a unit file, without its quotes and escapes, that knows its place in the file.
type located struct {
	text string
	ends []int // for each byte of text, the offset after it in the file
}

func (s located) slice(from, to int) located { return located{s.text[from:to], s.ends[from:to]} }

// commandsOf returns the words of each command of a setting such as ExecStart=, and of each command
// in the scripts that it gives to a shell.
func commandsOf(src []byte, l line) (commands [][]located) {
	for _, command := range splitCommands(locatedValue(src, l), false) {
		if script, found := scriptOf(command); found {
			commands = append(commands, splitCommands(script, true)...)
		} else {
			commands = append(commands, command)
		}
	}
	return commands
}

// locatedValue returns the value of a setting, with its continuation lines joined.
func locatedValue(src []byte, l line) located {
	var text []byte
	var ends []int
	offset := l.start
	for range l.last - l.first + 1 {
		physical, length := cutLine(src[offset:])
		trimmed := bytes.TrimLeft(physical, blank)
		if isComment := len(trimmed) > 0 && (trimmed[0] == '#' || trimmed[0] == ';'); !isComment {
			text = append(text, physical...)
			for i := range physical {
				ends = append(ends, offset+i+1)
			}
			if endsEscaped(physical) {
				text[len(text)-1] = ' '
			}
		}
		offset += length
	}
	return located{string(text), ends}.slice(bytes.IndexByte(text, '=')+1, len(text))
}

var scriptFlag = lazy.Regexp(`^-[a-zA-Z]*c[a-zA-Z]*$`)

// scriptOf returns the argument of sh -c. A shell inside a container has no script of this machine.
func scriptOf(command []located) (script located, found bool) {
	inShell := false
	for i, w := range command[:len(command)-1] {
		switch {
		case slices.Contains(runtimes, w.program()), w.program() == "ssh":
			return located{}, false
		case slices.Contains([]string{"sh", "ash", "bash", "dash"}, w.program()):
			inShell = true
		case inShell && scriptFlag().MatchString(w.text):
			return command[i+1], true
		}
	}
	return located{}, false
}

// splitter splits a text into commands and words, as systemd or a shell does. It expands nothing.
type splitter struct {
	commands [][]located
	words    []located // of the present command
	text     []byte    // of the present word
	ends     []int
	inWord   bool // also for an empty word in quotes
}

// splitCommands returns no empty command.
func splitCommands(s located, isShell bool) [][]located {
	var p splitter
	quote := byte(0)
	for i := 0; i < len(s.text); i++ {
		c := s.text[i]
		isLiteral := isShell && quote == '\''
		isLoneSemicolon := c == ';' && !p.inWord && (i+1 == len(s.text) || strings.Contains(blank, s.text[i+1:i+2]))
		switch {
		case c == '\\' && !isLiteral && i+1 < len(s.text):
			i++
			p.add(unescaped(s.text[i], isShell), s.ends[i])
		case isShell && !isLiteral && beginsSubstitution(s.text[i:]):
			inner, length := substitution(s.slice(i, len(s.text)))
			p.commands = append(p.commands, splitCommands(inner, true)...)
			i += length - 1
			p.add('$', s.ends[i]) // its output is unknown, like a variable's value
		case quote != 0 && c == quote:
			quote = 0
		case quote != 0:
			p.add(c, s.ends[i])
		case c == '"' || c == '\'':
			quote = c
			p.inWord = true
		case isLoneSemicolon, isShell && strings.IndexByte(";&|()<>\n", c) >= 0:
			p.endCommand()
		case strings.IndexByte(blank, c) >= 0:
			p.endWord()
		default:
			p.add(c, s.ends[i])
		}
	}
	p.endCommand()
	return p.commands
}

// unescaped returns what a character means after a backslash. Only white space matters here.
func unescaped(c byte, isShell bool) byte {
	if at := strings.IndexByte("nts", c); at >= 0 && !isShell {
		return "\n\t "[at]
	}
	return c
}

// substitution returns the script of the `…` or $(…) that s begins with, and the length of the whole.
func substitution(s located) (script located, length int) {
	if s.text[0] == '`' {
		inner, _, _ := strings.Cut(s.text[1:], "`")
		return s.slice(1, 1+len(inner)), min(len(inner)+2, len(s.text))
	}
	const nestingMax = 8 // bounds the recursion
	depth := 0
	for i := 1; i < len(s.text) && depth <= nestingMax; i++ {
		switch s.text[i] {
		case '(':
			depth++
		case ')':
			depth--
		}
		if depth == 0 {
			return s.slice(2, i), i + 1
		}
	}
	return located{}, len(s.text)
}

func (p *splitter) add(c byte, end int) {
	p.text = append(p.text, c)
	p.ends = append(p.ends, end)
	p.inWord = true
}

func (p *splitter) endWord() {
	if p.inWord {
		p.words = append(p.words, located{string(p.text), p.ends})
	}
	p.text = nil
	p.ends = nil
	p.inWord = false
}

func (p *splitter) endCommand() {
	p.endWord()
	if len(p.words) > 0 {
		p.commands = append(p.commands, p.words)
	}
	p.words = nil
}

func beginsSubstitution(text string) bool {
	return strings.HasPrefix(text, "`") || strings.HasPrefix(text, "$(")
}
