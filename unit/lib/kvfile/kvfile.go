package kvfile

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
)

// ErrDamaged says that a file is not as it was written.
var ErrDamaged = errors.New("damaged")

const sumName = "sum"

// Writer collects lines. The zero value is an empty file.
type Writer struct{ text []byte }

// Put adds a line of values, unless there are none. The name is a word of
// letters, other than sum.
func (w *Writer) Put(name string, values ...string) {
	if len(values) == 0 {
		return
	}
	w.text = append(w.text, name...)
	for _, v := range values {
		w.text = strconv.AppendQuote(append(w.text, ' '), v)
	}
	w.text = append(w.text, '\n')
}

// Bytes returns the file with its checksum.
func (w *Writer) Bytes() []byte {
	sum := strconv.AppendUint([]byte(sumName+" "), uint64(crc32.ChecksumIEEE(w.text)), 10)
	return append(append(w.text[:len(w.text):len(w.text)], sum...), '\n')
}

// Line is one name with its values.
type Line struct {
	Name   string
	Values []string // one at least
}

// Text returns the line's first value.
func (l Line) Text() string { return l.Values[0] }

// Value returns the line's value at index i; one that the line lacks is empty.
func (l Line) Value(i int) string {
	if i < len(l.Values) {
		return l.Values[i]
	}
	return ""
}

// Ints returns the line's first count values as numbers; those that are missing are zero.
func (l Line) Ints(count int) (numbers []int64, err error) {
	numbers = make([]int64, count)
	for i := 0; i < count && err == nil; i++ {
		numbers[i], err = strconv.ParseInt(cmp.Or(l.Value(i), "0"), 10, 64)
	}
	return numbers, named(l.Name, err)
}

// FormatInts returns the values of a line that [Line.Ints] reads.
func FormatInts(numbers ...int64) (values []string) {
	for _, n := range numbers {
		values = append(values, strconv.FormatInt(n, 10))
	}
	return values
}

// Read checks a file and hands its lines to visit, in order. The error wraps
// [ErrDamaged], or is what visit returned.
func Read(data []byte, visit func(Line) error) error {
	body, err := check(data)
	if err != nil {
		return err
	}
	for body != "" {
		var text string
		text, body, _ = strings.Cut(body, "\n")
		line, err := parse(text)
		if err != nil {
			return err
		}
		if err := visit(line); err != nil {
			return err
		}
	}
	return nil
}

// check returns a file without its last line, which must be the right checksum.
func check(data []byte) (string, error) {
	text, ended := strings.CutSuffix(string(data), "\n")
	at := strings.LastIndexByte(text, '\n') + 1
	sum, found := strings.CutPrefix(text[at:], sumName+" ")
	if !ended || !found {
		return "", fmt.Errorf("%w: its end is missing", ErrDamaged)
	}
	if want := strconv.FormatUint(uint64(crc32.ChecksumIEEE(data[:at])), 10); sum != want {
		return "", fmt.Errorf("%w: its checksum is %s, and should be %s", ErrDamaged, sum, want)
	}
	return text[:at], nil
}

func parse(text string) (Line, error) {
	name, rest, _ := strings.Cut(text, " ")
	line := Line{Name: name}
	for rest != "" {
		quoted, err := strconv.QuotedPrefix(rest)
		if err != nil {
			return line, fmt.Errorf("%w: %q: %w", ErrDamaged, text, err)
		}
		value, err := strconv.Unquote(quoted)
		if err != nil {
			return line, fmt.Errorf("%w: %q: %w", ErrDamaged, text, err)
		}
		line.Values = append(line.Values, value)
		rest = strings.TrimPrefix(rest[len(quoted):], " ")
	}
	if name == "" || len(line.Values) == 0 {
		return line, fmt.Errorf("%w: %q: want a name and values", ErrDamaged, text)
	}
	return line, nil
}
