package main

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/registry/api"
)

// ownMark stands before each escape sequence of clusterctl's own, such as a colour, and lets
// it pass an escaper. No text from elsewhere has it, because it differs in each run.
var ownMark = "\xff" + rand.Text()

// own marks the escape sequences in a constant of this program.
func own(sequences string) string { return strings.ReplaceAll(sequences, "\x1b", ownMark+"\x1b") }

// escaper is what standard output and standard error go through, so that no text of a user or a
// unit acts on a terminal. It writes control characters and invalid UTF-8 in a visible form, such
// as \x1b. Tabs and line ends pass. JSON stays valid, and keeps its meaning.
type escaper struct {
	to io.Writer

	mu   sync.Mutex
	held []byte // the end of the last write, which the next one may complete
}

// Write implements io.Writer.
func (e *escaper) Write(p []byte) (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	out, rest := escape(append(e.held, p...), true)
	e.held = slices.Clone(rest)
	if _, err := e.to.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}

// flush writes what is held back.
func (e *escaper) flush() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if out, _ := escape(e.held, false); len(out) > 0 {
		_, _ = e.to.Write(out) // the program ends; there is nobody to tell
	}
	e.held = nil
}

// escape returns the visible form of a text. If more may follow, rest is an end of the text
// that can't be judged yet.
func escape(text []byte, more bool) (out, rest []byte) {
	out = make([]byte, 0, len(text))
	marked := []byte(ownMark + "\x1b")
	for len(text) > 0 {
		c, size := utf8.DecodeRune(text)
		invalid := c == utf8.RuneError && size == 1
		switch {
		case !invalid && (!unicode.IsControl(c) || c == '\n' || c == '\t'), bytes.HasPrefix(text, []byte("\r\n")):
			out = append(out, text[:size]...)
		case bytes.HasPrefix(text, marked):
			out, size = append(out, '\x1b'), len(marked)
		case more && (!utf8.FullRune(text) || string(text) == "\r" || bytes.HasPrefix(marked, text)):
			return out, text
		case invalid || c < ' ':
			out = fmt.Appendf(out, `\x%02x`, text[0])
		default: // JSON has DEL and the C1 controls as they are, and reads this form
			out = fmt.Appendf(out, `\u%04x`, c)
		}
		text = text[size:]
	}
	return out, nil
}

// unescaped is the writer behind an escaper.
func unescaped(w io.Writer) io.Writer {
	if e, ok := w.(*escaper); ok {
		return e.to
	}
	return w
}

var (
	// relaying are the commands that connect the user with another program, also on a terminal.
	relaying = []string{"exec", "shell", "lab"}
	// printingData are the commands whose output is data, unless it goes to a terminal.
	printingData = []string{"cat", "cp", "journal", "convert", "run", "snapshot", "backup", "import", api.StdioCommand, dialPort}
)

// bypassEscapers takes the escapers away where a command's output has to arrive byte for byte.
func (p *program) bypassEscapers(cmd *cobra.Command) {
	format := cmd.Flags().Lookup("output")
	forPrograms := format != nil && format.Changed && !slices.Contains([]string{"table", "wide", "text"}, format.Value.String())
	switch {
	case isOneOf(cmd, relaying):
		p.stdout, p.stderr = unescaped(p.stdout), unescaped(p.stderr)
	case !isTerminal(p.stdout) && (forPrograms || isOneOf(cmd, printingData)):
		p.stdout = unescaped(p.stdout)
	}
}

// isOneOf reports whether a command is one of those named, or belongs to one.
func isOneOf(cmd *cobra.Command, names []string) bool {
	_, path, _ := strings.Cut(cmd.CommandPath(), " ")
	return slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(path+" ", name+" ") })
}
