package screentest

import (
	"bufio"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode"

	"golang.org/x/sys/unix"
)

// rightHalf fills the second cell of a wide character.
const rightHalf = '\x00'

type position struct{ row, column int }

// Terminal is a pseudo terminal with a screen.
type Terminal struct {
	File *os.File // programs write here

	t             *testing.T
	written       chan string
	width, height int
	rows          [][]rune // with those that have scrolled away
	top           int      // the first row on the screen
	cursor, saved position // on the screen
}

// New returns a terminal that is closed when the test ends.
func New(t *testing.T, width, height int) *Terminal {
	s := &Terminal{t: t, written: make(chan string), height: height}
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	s.check(err)
	master := os.NewFile(uintptr(fd), "ptmx")
	s.check(unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	s.check(err)
	s.File, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	s.check(err)
	go func() {
		defer close(s.written)
		for in := bufio.NewReader(master); ; {
			text, err := in.ReadString(0)
			if err != nil {
				return
			}
			s.written <- text[:len(text)-1]
		}
	}()
	t.Cleanup(func() {
		s.File.Close()
		master.Close()
		for range s.written {
		}
	})
	s.Resize(width)
	return s
}

func (s *Terminal) check(err error) {
	if s.t.Helper(); err != nil {
		s.t.Fatal(err)
	}
}

// Resize changes the width, and wraps the rows that no longer fit, as most terminals do.
func (s *Terminal) Resize(width int) {
	s.catchUp()
	s.check(unix.IoctlSetWinsize(int(s.File.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: uint16(s.height), Col: uint16(width)}))
	var rows [][]rune
	var cursor position
	s.row()
	for i, row := range s.rows {
		if i == s.top+s.cursor.row {
			cursor = position{len(rows) + s.cursor.column/width, s.cursor.column % width}
		}
		if rows = slices.AppendSeq(rows, slices.Chunk(row, width)); len(row) == 0 {
			rows = append(rows, nil)
		}
	}
	s.width, s.rows, s.top = width, rows, max(0, len(rows)-s.height)
	s.cursor = position{max(0, cursor.row-s.top), cursor.column}
}

// Text returns the rows that have scrolled away, and those on the screen.
func (s *Terminal) Text() string {
	s.catchUp()
	var text strings.Builder
	for _, row := range s.rows {
		text.WriteString(strings.ReplaceAll(string(row), string(rightHalf), "") + "\n")
	}
	return strings.TrimRight(text.String(), "\n")
}

// Want fails the test unless the terminal has exactly these rows.
func (s *Terminal) Want(rows ...string) {
	s.t.Helper()
	if got, want := s.Text(), strings.Join(rows, "\n"); got != want {
		s.t.Errorf("the terminal shows\n%s\n--- want\n%s", got, want)
	}
}

// Await returns once the terminal shows a text.
func (s *Terminal) Await(text string) {
	s.t.Helper()
	for end := time.Now().Add(time.Minute); !strings.Contains(s.Text(), text); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			s.t.Fatalf("the terminal does not show %q, but\n%s", text, s.Text())
		}
	}
}

// catchUp draws all that was written so far. A zero byte marks its end.
func (s *Terminal) catchUp() {
	_, err := s.File.Write([]byte{0})
	s.check(err)
	for text := []rune(<-s.written); len(text) > 0; {
		size := 1
		switch c := text[0]; {
		case c == '\x1b' && text[1] == '[':
			size = slices.IndexFunc(text, unicode.IsLetter) + 1
			s.control(string(text[:size]))
		case c == '\x1b':
			size = 2
			s.control(string(text[:size]))
		case unicode.IsControl(c):
			s.control(string(c))
		case unicode.Is(unicode.Han, c):
			s.put(c, rightHalf)
		default:
			s.put(c)
		}
		text = text[size:]
	}
}

func (s *Terminal) row() *[]rune {
	for len(s.rows) <= s.top+s.cursor.row {
		s.rows = append(s.rows, nil)
	}
	return &s.rows[s.top+s.cursor.row]
}

func (s *Terminal) put(cells ...rune) {
	if s.cursor.column+len(cells) > s.width {
		s.control("\r")
		s.control("\n")
	}
	row := s.row()
	for len(*row) < s.cursor.column+len(cells) {
		*row = append(*row, ' ')
	}
	s.cursor.column += copy((*row)[s.cursor.column:], cells)
}

func (s *Terminal) control(sequence string) {
	switch sequence {
	case "\r":
		s.cursor.column = 0
	case "\n", "\x1bD":
		if s.cursor.row == s.height-1 {
			s.top++
		} else {
			s.cursor.row++
		}
	case "\x1b7":
		s.saved = s.cursor
	case "\x1b8":
		s.cursor = s.saved
	case "\x1b[K":
		row := s.row()
		*row = (*row)[:min(len(*row), s.cursor.column)]
	case "\x1b[J":
		s.control("\x1b[K")
		s.rows = s.rows[:s.top+s.cursor.row+1]
	default:
		up, err := strconv.Atoi(strings.TrimSuffix(strings.TrimPrefix(sequence, "\x1b["), "A"))
		if err != nil {
			s.t.Errorf("the terminal got %q", sequence)
		}
		s.cursor.row = max(0, s.cursor.row-max(up, 1))
	}
}
