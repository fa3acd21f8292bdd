package output

import (
	"fmt"
	"strings"
	"testing"
)

func TestDiff(t *testing.T) {
	var long, added strings.Builder
	for i := range 120 {
		fmt.Fprintf(&long, "line %d\n", i+1)
		fmt.Fprintf(&added, "+line %d\n", i+1)
	}
	farApart := strings.NewReplacer("line 2\n", "second\n", "line 100\n", "hundredth\n").Replace(long.String())
	for _, tt := range []struct{ name, old, new, want string }{
		{"equal texts", "a\n", "a\n", ""},
		{"a line becomes two", "a\nb\nc\n", "a\nx\ny\nc\n", "-b\n+x\n+y\n"},
		{"the last line loses its end", "a\n", "a", "-a\n+a\n"},
		{"a line is added", "a\n", "a\nb\n", "+b\n"},
		{"an empty line is added", "a\nb\n", "a\n\nb\n", "+\n"},
		{"changes far apart are all shown, and nothing between them", long.String(), farApart, "-line 2\n+second\n-line 100\n+hundredth\n"},
		{"a long change is not cut off", "", long.String(), added.String()},
		{"lines that look like a diff", "@@ a\n", "--- b\n", "-@@ a\n+--- b\n"},
		{"only the line ends differ", "a\n", "a\r\n", "-a\n+a\\r\n"},
		{"both have CRLF", "a\r\n", "b\r\n", "-a\n+b\n"},
	} {
		if got := Diff(tt.old, tt.new); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
