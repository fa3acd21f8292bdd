package escape

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

// escaped sends a text through a Writer, in writes of a size.
func escaped(text string, size int) string {
	var out strings.Builder
	e := To(&out)
	for ; len(text) > size; text = text[size:] {
		_, _ = e.Write([]byte(text[:size]))
	}
	_, _ = e.Write([]byte(text))
	e.Flush()
	return out.String()
}

func TestWriter(t *testing.T) {
	const bold, plain = "\x1b[1m", "\x1b[0m"
	for _, tt := range []struct{ name, text, want string }{
		{"plain text passes", "● café\tb\r\n\ufffd\n", "● café\tb\r\n\ufffd\n"},
		{"a window title", "\x1b]0;title\a", `\x1b]0;title\x07`},
		{"a colour that the program uses, too", bold + "x" + plain, `\x1b[1mx\x1b[0m`},
		{"the program's own colour around a user's", Own(bold) + "\x1b[2J" + Own(plain), bold + `\x1b[2J` + plain},
		{"a line that overwrites itself", "bad\rgood\b\r", `bad\x0dgood\x08\x0d`},
		{"C1 controls and DEL", "\u009b2J\x7f", `\u009b2J\u007f`},
		{"C1 controls as single bytes", "\x9b2J\xff", `\x9b2J\xff`},
		{"a character that is cut off", "a\xe2\x97", `a\xe2\x97`},
	} {
		for _, size := range []int{1, 2, 1000} {
			if got := escaped(tt.text, size); got != tt.want {
				t.Errorf("%s, in writes of %d: got %q, want %q", tt.name, size, got, tt.want)
			}
		}
	}
}

func FuzzWriter(f *testing.F) {
	f.Add("\x1b[2J\u009b\x7f\r\n\xff", 3)
	f.Fuzz(func(t *testing.T, text string, size int) {
		got := escaped(text, max(size, 1))
		acts := func(c rune) bool { return unicode.IsControl(c) && c != '\n' && c != '\t' }
		if !utf8.ValidString(got) || strings.ContainsFunc(strings.ReplaceAll(got, "\r\n", "\n"), acts) {
			t.Errorf("%q became %q", text, got)
		}
		var before, after string
		encoded, _ := json.Marshal(text)
		_ = json.Unmarshal(encoded, &before)
		if err := json.Unmarshal([]byte(escaped(string(encoded), max(size, 1))), &after); err != nil || after != before {
			t.Errorf("JSON of %q became %q: %v", before, after, err)
		}
	})
}
