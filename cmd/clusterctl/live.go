package main

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/term"

	"github.com/clusterd/clusterd/cmd/escape"
)

// live is some lines on a terminal that are written again and again. Elsewhere it
// shows nothing.
type live struct {
	out   io.Writer
	file  *os.File // nil: no terminal
	shown string
	drawn int // lines on the screen
}

func (p *program) live() *live {
	l := &live{out: p.stderr}
	if p.getenv("TERM") != "dumb" {
		l.file = terminalOf(p.stderr)
	}
	return l
}

func isTerminal(w io.Writer) bool { return terminalOf(w) != nil }

// terminalOf is the terminal that w writes to, or that a screen is for; nil: none.
func terminalOf(w io.Writer) *os.File {
	if s, ok := w.(*screen); ok {
		w = s.of
	}
	if file, ok := escape.Bypass(w).(*os.File); ok && term.IsTerminal(int(file.Fd())) {
		return file
	}
	return nil
}

func (l *live) terminal() bool { return l.file != nil }

// show replaces the lines.
func (l *live) show(lines ...string) {
	text := strings.Join(lines, "\n")
	if !l.terminal() || text == l.shown {
		return
	}
	width, height, err := term.GetSize(int(l.file.Fd()))
	if err != nil || width < 20 || height < 2 {
		width, height = 80, 24
	}
	l.clear()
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
			fmt.Fprintln(l.out)
		}
		fmt.Fprint(l.out, strings.Map(printable, line))
	}
	l.drawn = len(lines)
}

// clear takes the lines away, so that others can be written.
func (l *live) clear() {
	if !l.terminal() || l.shown == "" {
		return
	}
	up := ""
	if l.drawn > 1 {
		up = fmt.Sprintf("\x1b[%dA", l.drawn-1)
	}
	fmt.Fprint(l.file, "\r"+up+"\x1b[J")
	l.shown = ""
}
