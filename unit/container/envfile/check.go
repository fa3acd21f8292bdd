package envfile

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// VariableMax is how many bytes Linux lets one variable have, with its name, its = and the
// zero byte at its end.
const VariableMax = 128 << 10

func tooLong(line int, name string) Error {
	return Error{Line: line, What: fmt.Sprintf("the variable %.40q has more than the %d KiB that Linux passes to a program", name, VariableMax>>10), Fix: "give the program a file instead"}
}

func commentInValue(line int, name string) Error {
	return Error{Line: line, What: "the # and what follows it are part of the value of " + name, Fix: "put a comment on a line of its own", Warning: true}
}

// CheckDocker returns what [Docker] would refuse or misread, and what would keep the program
// from starting.
func CheckDocker(text string) []Error {
	if !strings.Contains(text, "\n") && strings.Contains(strings.TrimRight(text, "\r"), "\r") {
		return []Error{{What: "its lines end in CR alone, so they would be read as one", Fix: "save it with LF line ends"}}
	}
	var found []Error
	refused := scanDocker(text, func(line int, entry string) {
		switch name, value, _ := strings.Cut(entry, "="); {
		case len(entry) >= VariableMax:
			found = append(found, tooLong(line, name))
		case !utf8.ValidString(entry):
			found = append(found, Error{Line: line, What: "the line is not UTF-8", Fix: "save the file in UTF-8", Warning: true})
		case strings.ContainsFunc(name, func(c rune) bool { return c == '"' || c == '\'' || c < ' ' || c > '~' }):
			e := badName(line, name)
			e.Warning = true // the program gets it
			found = append(found, e)
		case len(value) > 1 && (value[0] == '"' || value[0] == '\'') && value[len(value)-1] == value[0]:
			found = append(found, Error{Line: line, What: "the quotes are part of the value of " + name + ", as with podman and docker", Fix: "take them out, unless the program expects them", Warning: true})
		case strings.Contains(value, " # "):
			found = append(found, commentInValue(line, name))
		case strings.TrimRight(value, " \t") != value:
			found = append(found, Error{Line: line, What: "the spaces at the end of the line are part of the value of " + name, Fix: "take them out", Warning: true})
		}
	})
	return append(refused, found...)
}

// CheckSystemd returns what systemd would refuse, ignore or misread in a file of its format.
func CheckSystemd(text string) []Error {
	if at := strings.IndexByte(text, 0); at >= 0 {
		return []Error{nulByte(1 + strings.Count(text[:at], "\n"))}
	}
	var found []Error
	scanSystemd(text, func(v variable) {
		bare := strings.TrimLeft(strings.TrimPrefix(v.name, byteOrderMark), " \t")
		switch {
		case bare != v.name && (bare == "" || bare[0] == '#' || bare[0] == ';'): // ignored, as it is meant to be
		case !v.assigned:
			found = append(found, Error{Line: v.line, What: "the line has no =, and systemd ignores it", Fix: "write NAME=value, or begin a comment with #", Warning: true})
		case !utf8.ValidString(v.name + v.value):
			found = append(found, Error{Line: v.line, What: "the line is not UTF-8", Fix: "save the file in UTF-8"})
		case v.unclosed:
			found = append(found, Error{Line: v.line, What: "a quote in the value of " + v.name + " is never closed, so the rest of the file would belong to it", Fix: "close it"})
		case !IsName(v.name):
			e := badName(v.line, v.name)
			e.Ignored = true
			found = append(found, e)
		case len(v.name)+len("=")+len(v.value) >= VariableMax:
			found = append(found, tooLong(v.line, v.name))
		case v.commented:
			found = append(found, commentInValue(v.line, v.name))
		}
	})
	return found
}

// IsName says whether systemd takes a name for a variable.
func IsName(name string) bool {
	return name != "" && (name[0] < '0' || name[0] > '9') && !strings.ContainsFunc(name, func(c rune) bool {
		return c != '_' && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9')
	})
}
