package escape

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"unicode"
	"unicode/utf8"

	"golang.org/x/sys/unix"
)

// ownMark stands before each escape sequence of the program's own, such as a colour, and lets
// it pass a Writer. No text from elsewhere has it, because it differs in each run.
var ownMark = "\xff" + strconv.FormatUint(rand.Uint64(), 36)

// Own marks the escape sequences in a constant of this program.
func Own(sequences string) string { return strings.ReplaceAll(sequences, "\x1b", ownMark+"\x1b") }

// Writer writes control characters and invalid UTF-8 in a visible form, such as \x1b. Tabs and
// line ends pass. JSON stays valid, and keeps its meaning. It is safe for concurrent use.
type Writer struct {
	to     io.Writer
	before atomic.Pointer[func()]

	mu   sync.Mutex
	held []byte // the end of the last write, which the next one may complete
}

// To returns a Writer with a destination.
func To(w io.Writer) *Writer { return &Writer{to: w} }

// OnTerminal returns a Writer for a terminal, and any other writer as it is.
func OnTerminal(w io.Writer) io.Writer {
	if file, ok := w.(*os.File); ok {
		if _, err := unix.IoctlGetWinsize(int(file.Fd()), unix.TIOCGWINSZ); err == nil {
			return To(w)
		}
	}
	return w
}

// BeforeWrites makes a Writer call prepare before each write, in place of any earlier function. For
// other writers it does nothing.
func BeforeWrites(w io.Writer, prepare func()) {
	if e, ok := w.(*Writer); ok {
		e.before.Store(&prepare)
	}
}

// Write implements io.Writer.
func (e *Writer) Write(p []byte) (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if prepare := e.before.Load(); prepare != nil {
		(*prepare)()
	}
	out, rest := visible(append(e.held, p...), true)
	e.held = slices.Clone(rest)
	if _, err := e.to.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Flush writes the end of the last write, if that was held back as the possible beginning of a
// character or a line end.
func (e *Writer) Flush() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if out, _ := visible(e.held, false); len(out) > 0 {
		_, _ = e.to.Write(out) // the program ends; there is nobody to tell
	}
	e.held = nil
}

// visible returns the visible form of a text. If more may follow, rest is an end of the text
// that can't be judged yet.
func visible(text []byte, more bool) (out, rest []byte) {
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

// Bypass returns the destination of a Writer, and any other writer as it is.
func Bypass(w io.Writer) io.Writer {
	if e, ok := w.(*Writer); ok {
		return e.to
	}
	return w
}

// Results is a program's standard output. It remembers the first write that failed, for
// the many places that print and don't check for errors.
type Results struct {
	To  io.Writer
	Err error
}

func (r *Results) Write(p []byte) (int, error) {
	n, err := r.To.Write(p)
	if err != nil && r.Err == nil {
		r.Err = err
	}
	return n, err
}
