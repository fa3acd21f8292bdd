package envfile

import (
	"fmt"
	"strings"
)

// Error is a place in a file that is not read as its author means it.
type Error struct {
	Line      int // from 1; 0 is the file as a whole
	What, Fix string
	Warning   bool // the author may mean it so
	Ignored   bool // the reader skips the line, and the program starts without the variable
}

func (e *Error) Error() string {
	if e.Line == 0 {
		return e.What + "; " + e.Fix
	}
	return fmt.Sprintf("line %d: %s; %s", e.Line, e.What, e.Fix)
}

// byteOrderMark is skipped by docker, and is part of the first name for systemd. Environment files
// reach the machines unchanged, so nothing has decoded them.
const byteOrderMark = "\ufeff"

func nulByte(line int) Error {
	return Error{Line: line, What: "a NUL byte, as in UTF-16 or binary data", Fix: "give a text file in UTF-8"}
}

// badName describes a name that no variable can have. It never repeats a value, which
// may be a password.
func badName(line int, name string) Error {
	e := Error{Line: line, What: fmt.Sprintf("%.40q is not a name of a variable", name), Fix: "write NAME=value"}
	switch words := strings.Fields(name); {
	case len(words) > 1 && (words[0] == "export" || words[0] == "set"):
		e.Fix = "take out " + words[0] + ": no shell reads this file"
	case strings.HasPrefix(name, byteOrderMark):
		e.Fix = "save the file as UTF-8 without a byte order mark"
	case len(words) == 1 && words[0] != name:
		e.Fix = "write NAME=value, without a space before the ="
	}
	return e
}

// Docker reads docker's format: NAME=value or NAME on each line, the value taken
// literally, including quotes; a line whose first character is # is a comment. The error
// is the first *Error.
func Docker(text string) ([]string, error) {
	var entries []string
	if errs := scanDocker(text, func(_ int, entry string) { entries = append(entries, entry) }); len(errs) > 0 {
		return nil, &errs[0]
	}
	return entries, nil
}

// scanDocker calls visit for each variable, and returns the lines that can't be read.
func scanDocker(text string, visit func(line int, entry string)) (errs []Error) {
	for i, line := range strings.Split(strings.TrimPrefix(text, byteOrderMark), "\n") {
		line = strings.TrimLeft(strings.TrimRight(line, "\r"), " \t")
		switch name, _, _ := strings.Cut(line, "="); {
		case line == "" || line[0] == '#':
		case strings.ContainsRune(line, 0):
			return append(errs, nulByte(i+1)) // the other lines would only repeat it
		case name == "" || strings.ContainsAny(name, " \t\r"):
			errs = append(errs, badName(i+1, name))
		default:
			visit(i+1, line)
		}
	}
	return errs
}
