package output

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/clusterd/clusterd/cmd/escape"
	"github.com/clusterd/clusterd/registry/status/phrase"
)

// Colours says whether to print in colour, which only terminals get. See
// https://no-color.org.
type Colours bool

// These can be read on black, on white and on Solarized's backgrounds. The orange and bright
// green of systemctl can't, and plain red differs in each terminal's palette.
const (
	Red    = "\x1b[1;38;5;196m"
	Orange = "\x1b[38;5;166m"
	Green  = "\x1b[38;5;28m"
	Bold   = "\x1b[1m"
	plain  = "\x1b[0m"
)

// In returns a text in a colour, if colours are on.
func (c Colours) In(colour, text string) string {
	if !c || colour == "" || text == "" {
		return text
	}
	return escape.Own(colour) + text + escape.Own(plain)
}

// Live is some lines on a terminal that are written again and again. Elsewhere it
// shows nothing.
type Live struct {
	out   io.Writer
	file  *os.File // nil: no terminal
	shown string
	drawn int // lines on the screen
}

// NewLive returns lines that are shown on w. A dumb terminal counts as none.
func NewLive(w io.Writer, dumb bool) *Live {
	if dumb {
		return &Live{out: w}
	}
	return &Live{out: w, file: TerminalOf(w)}
}

// IsTerminal reports whether w writes to a terminal; see [TerminalOf].
func IsTerminal(w io.Writer) bool { return TerminalOf(w) != nil }

// TerminalOf is the terminal that w writes to, or that a screen is for; nil: none.
func TerminalOf(w io.Writer) *os.File {
	if s, ok := w.(*Screen); ok {
		w = s.of
	}
	if file, ok := escape.Bypass(w).(*os.File); ok && term.IsTerminal(int(file.Fd())) {
		return file
	}
	return nil
}

// Terminal reports whether the lines are shown.
func (l *Live) Terminal() bool { return l.file != nil }

// Show replaces the lines.
func (l *Live) Show(lines ...string) {
	text := strings.Join(lines, "\n")
	if !l.Terminal() || text == l.shown {
		return
	}
	width, height, err := term.GetSize(int(l.file.Fd()))
	if err != nil || width < 20 || height < 2 {
		width, height = 80, 24
	}
	l.Clear()
	l.shown = text
	width -= len(" ^C")              // the terminal may add this; a line that wraps can't be redrawn
	lines = FitRows(lines, height-1) // a line that has left the screen can't be redrawn either
	for i, line := range lines {
		if i > 0 {
			fmt.Fprintln(l.out)
		}
		fmt.Fprint(l.out, strings.Map(phrase.Printable, CutTo(line, width-1)))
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
	fmt.Fprint(l.file, "\r"+up+"\x1b[J")
	l.shown = ""
}

// Screen collects output that is written at once, to a terminal or elsewhere.
type Screen struct {
	bytes.Buffer
	of io.Writer
}

// NewScreen returns an empty screen that counts as a terminal if w is one.
func NewScreen(w io.Writer) *Screen { return &Screen{of: w} }

// FitRows returns at most so many lines; if some are left out, the last one counts them.
func FitRows(lines []string, rows int) []string {
	if len(lines) <= rows {
		return lines
	}
	return withRest(lines[:rows-1], len(lines))
}
