package output

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/term"

	"github.com/clusterd/clusterd/cmd/escape"
)

// Live is some lines on a terminal that are written again and again. Elsewhere it
// shows nothing.
type Live struct {
	Out   io.Writer
	File  *os.File // nil: no terminal
	shown string
	drawn int // lines on the screen
}

func IsTerminal(w io.Writer) bool { return TerminalOf(w) != nil }

// TerminalOf is the terminal that w writes to, or that a screen is for; nil: none.
func TerminalOf(w io.Writer) *os.File {
	if s, ok := w.(*Screen); ok {
		w = s.Of
	}
	if file, ok := escape.Bypass(w).(*os.File); ok && term.IsTerminal(int(file.Fd())) {
		return file
	}
	return nil
}

func (l *Live) Terminal() bool { return l.File != nil }

// Show replaces the lines.
func (l *Live) Show(lines ...string) {
	text := strings.Join(lines, "\n")
	if !l.Terminal() || text == l.shown {
		return
	}
	width, height, err := term.GetSize(int(l.File.Fd()))
	if err != nil || width < 20 || height < 2 {
		width, height = 80, 24
	}
	l.Clear()
	l.shown = text
	width -= len(" ^C")                              // the terminal may add this; a line that wraps can't be redrawn
	if more := len(lines) - (height - 1); more > 0 { // a line that has left the screen can't be redrawn either
		lines = append(slices.Clone(lines[:height-2]), fmt.Sprintf("and %d more", more+1))
	}
	for i, line := range lines {
		if runes := []rune(line); len(runes) >= width {
			line = string(runes[:width-2]) + "…"
		}
		if i > 0 {
			fmt.Fprintln(l.Out)
		}
		fmt.Fprint(l.Out, strings.Map(Printable, line))
	}
	l.drawn = len(lines)
}

// Clear takes the lines away, so that others can be written.
func (l *Live) Clear() {
	if !l.Terminal() || l.shown == "" {
		return
	}
	up := ""
	if l.drawn > 1 {
		up = fmt.Sprintf("\x1b[%dA", l.drawn-1)
	}
	fmt.Fprint(l.File, "\r"+up+"\x1b[J")
	l.shown = ""
}

// Screen collects output that is written at once, to a terminal or elsewhere.
type Screen struct {
	*bytes.Buffer
	Of io.Writer
}
