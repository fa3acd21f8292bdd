package shell

import (
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/lazy"
)

const blank = " \t\r\n"

// Located is a part of a unit file, without its quotes and escapes, that knows its place in the file.
type Located struct {
	Text string
	Ends []int // for each byte of Text, the offset after it in the file
}

// Slice returns the bytes of s between two offsets.
func (s Located) Slice(from, to int) Located { return Located{s.Text[from:to], s.Ends[from:to]} }

// Program returns the name of the program that a word would start.
func (s Located) Program() string { return path.Base(strings.TrimLeft(s.Text, commandPrefixes)) }

// commandPrefixes may precede the program in a setting such as ExecStart=.
const commandPrefixes = "@-:+!|"

// Runtimes are the programs that take docker's commands.
func Runtimes() []string { return []string{"docker", "nsrun", "podman"} }

// IsRuntime says whether a program's name is among [Runtimes].
func IsRuntime(program string) bool { return slices.Contains(Runtimes(), program) }

// Commands returns the words of each command in the value of a setting such as ExecStart=. A command
// that gives a script to a shell is replaced by the commands of that script.
func Commands(value Located) (commands [][]Located) {
	for _, command := range splitCommands(value, false) {
		if script, found := scriptOf(command); found {
			commands = append(commands, splitCommands(script, true)...)
		} else {
			commands = append(commands, command)
		}
	}
	return commands
}

var scriptFlag = lazy.Regexp(`^-[a-zA-Z]*c[a-zA-Z]*$`)

// scriptOf returns the argument of sh -c. A shell inside a container has no script of this machine.
func scriptOf(command []Located) (script Located, found bool) {
	inShell := false
	for i, w := range command[:len(command)-1] {
		switch {
		case IsRuntime(w.Program()), w.Program() == "ssh":
			return Located{}, false
		case slices.Contains([]string{"sh", "ash", "bash", "dash"}, w.Program()):
			inShell = true
		case inShell && scriptFlag().MatchString(w.Text):
			return command[i+1], true
		}
	}
	return Located{}, false
}

// splitter splits a text into commands and words, as systemd or a shell does. It expands nothing.
type splitter struct {
	commands [][]Located
	words    []Located // of the present command
	text     []byte    // of the present word
	ends     []int
	inWord   bool // also for an empty word in quotes
}

// splitCommands returns no empty command.
func splitCommands(s Located, isShell bool) [][]Located {
	var p splitter
	quote := byte(0)
	for i := 0; i < len(s.Text); i++ {
		c := s.Text[i]
		isLiteral := isShell && quote == '\''
		isLoneSemicolon := c == ';' && !p.inWord && (i+1 == len(s.Text) || strings.Contains(blank, s.Text[i+1:i+2]))
		switch {
		case c == '\\' && !isLiteral && i+1 < len(s.Text):
			i++
			p.add(unescaped(s.Text[i], isShell), s.Ends[i])
		case isShell && !isLiteral && beginsSubstitution(s.Text[i:]):
			inner, length := substitution(s.Slice(i, len(s.Text)))
			p.commands = append(p.commands, splitCommands(inner, true)...)
			i += length - 1
			p.add('$', s.Ends[i]) // its output is unknown, like a variable's value
		case quote != 0 && c == quote:
			quote = 0
		case quote != 0:
			p.add(c, s.Ends[i])
		case c == '"' || c == '\'':
			quote = c
			p.inWord = true
		case isLoneSemicolon, isShell && strings.IndexByte(";&|()<>\n", c) >= 0:
			p.endCommand()
		case strings.IndexByte(blank, c) >= 0:
			p.endWord()
		default:
			p.add(c, s.Ends[i])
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
func substitution(s Located) (script Located, length int) {
	if s.Text[0] == '`' {
		inner, _, _ := strings.Cut(s.Text[1:], "`")
		return s.Slice(1, 1+len(inner)), min(len(inner)+2, len(s.Text))
	}
	const nestingMax = 8 // bounds the recursion
	depth := 0
	for i := 1; i < len(s.Text) && depth <= nestingMax; i++ {
		switch s.Text[i] {
		case '(':
			depth++
		case ')':
			depth--
		}
		if depth == 0 {
			return s.Slice(2, i), i + 1
		}
	}
	return Located{}, len(s.Text)
}

func (p *splitter) add(c byte, end int) {
	p.text = append(p.text, c)
	p.ends = append(p.ends, end)
	p.inWord = true
}

func (p *splitter) endWord() {
	if p.inWord {
		p.words = append(p.words, Located{string(p.text), p.ends})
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
