package output

import (
	"bytes"
	"io"
	"os"

	"golang.org/x/term"

	"github.com/clusterd/clusterd/unit/lib/escape"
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
