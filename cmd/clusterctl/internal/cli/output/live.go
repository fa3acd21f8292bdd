package output

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"github.com/clusterd/clusterd/unit/lib/escape"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// RedrawEvery is how often progress is drawn.
const RedrawEvery = 200 * time.Millisecond

const (
	cursorDown    = "\x1bD" // it scrolls at the bottom, and keeps the column
	cursorUp      = "\x1b[%dA"
	saveCursor    = "\x1b7"
	restoreCursor = "\x1b8"
	eraseRight    = "\x1b[K"
	eraseBelow    = "\x1b[J"
)

// Live is some lines on a terminal that are written again and again. Elsewhere it shows nothing.
// It is safe for concurrent use.
//
// The cursor rests in an empty row above the lines. So erasing needs no count of rows, which a resize
// or the Enter key would make wrong, and a prompt of ssh has room. No mode of the terminal is changed.
type Live struct {
	out  io.Writer
	file *os.File // nil: no terminal

	mu    sync.Mutex
	frame string // on the screen
}

// NewLive returns lines that are shown on w, unless off is set or this is a background job. If w is
// an [escape.Writer], a write to it clears them first.
func NewLive(w io.Writer, off bool) *Live {
	file := TerminalOf(w)
	if off || file == nil || inBackground(file) {
		return &Live{}
	}
	return &Live{out: w, file: file}
}

func inBackground(terminal *os.File) bool {
	foreground, err := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPGRP)
	return err == nil && foreground != unix.Getpgrp()
}

// Terminal reports whether the lines are shown.
func (l *Live) Terminal() bool { return l.file != nil }

// Show replaces the lines.
func (l *Live) Show(lines ...string) {
	if !l.Terminal() {
		return
	}
	width, height, err := term.GetSize(int(l.file.Fd()))
	if err != nil || width == 0 || height == 0 {
		width, height = 80, 24
	}
	l.draw(frameOf(lines, width, height))
}

// Clear takes the lines away, so that others can be written.
func (l *Live) Clear() { l.draw("") }

func (l *Live) draw(frame string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if frame == l.frame {
		return
	}
	switch l.frame = frame; {
	case inBackground(l.file): // after Ctrl-Z and bg, the screen is the shell's
	case frame == "":
		fmt.Fprint(l.file, "\r"+eraseBelow)
	default:
		escape.BeforeWrites(l.out, l.Clear)
		fmt.Fprint(l.file, frame)
	}
}

// frameOf returns the text that draws lines below the cursor. It overwrites the earlier lines, since
// erasing them first would flicker.
func frameOf(lines []string, width, height int) string {
	rows := height - 2 // without the cursor's row, and the last message
	if len(lines) == 0 || rows < 1 || width < 2 {
		return ""
	}
	lines = FitRows(lines, rows)
	var frame strings.Builder
	// A saved position does not scroll with the text, so the room is made first.
	fmt.Fprintf(&frame, eraseRight+"%s"+cursorUp+saveCursor, strings.Repeat(cursorDown, len(lines)), len(lines))
	for _, line := range lines {
		frame.WriteString("\r\n" + cutToColumns(strings.Map(phrase.Printable, line), width-1) + eraseRight)
	}
	return frame.String() + eraseBelow + restoreCursor
}

// cutToColumns shortens a line so that it can't wrap. Terminals disagree on which characters are wide,
// so all from the first wide one on count twice.
func cutToColumns(line string, columns int) string {
	const firstWide = '\u1100'
	used, end := 0, 0
	for i, c := range line {
		if used < columns {
			end = i
		}
		if used++; c >= firstWide {
			used++
		}
		if used > columns {
			return line[:end] + "…"
		}
	}
	return line
}

// Follow shows a name, the time that has passed, and the result of state, until stop is called. Another
// goroutine calls state, which may return several lines.
func (l *Live) Follow(name string, state func() string) (stop func()) {
	if !l.Terminal() {
		return func() {}
	}
	began, done := time.Now(), make(chan struct{})
	var drawing sync.WaitGroup
	drawing.Go(func() {
		defer l.Clear()
		for {
			select {
			case <-done:
				return
			case now := <-time.After(RedrawEvery):
				l.Show(strings.Split(ProgressLine(name, now.Sub(began), state()), "\n")...)
			}
		}
	})
	return func() {
		close(done)
		drawing.Wait()
	}
}

// ProgressLine has the state last, where a narrow terminal cuts it.
func ProgressLine(name string, elapsed time.Duration, state string) string {
	return fmt.Sprintf("%s %3ds  %s", name, int(elapsed.Seconds()), state)
}

// Bar draws a part of a total.
func Bar(done, total float64) string {
	const width = 10
	full := 0
	if part := done / total; part > 0 {
		full = int(width * min(part, 1))
	}
	return "[" + strings.Repeat("=", full) + strings.Repeat(" ", width-full) + "]"
}
