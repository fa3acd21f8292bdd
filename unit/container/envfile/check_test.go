package envfile

import (
	"fmt"
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	for _, tt := range []struct{ name, text, docker, systemd string }{
		{"a good file", "# a\r\nA=1\r\n\r\n B=x y\r\n", "", ""},
		{"a value in quotes", `A="x y"`, "warning 1: take them out", ""},
		{"a shell's export", "A=1\nexport B=2", "error 2: take out export", "error 2: take out export"},
		{"blanks around the =", "A = 1", "error 1: write NAME=value, without a space", ""},
		{"a comment after a value", "A=1 # one", "warning 1: put a comment", "warning 1: put a comment"},
		{"blanks after a value", "A=1 ", "warning 1: take them out", ""},
		{"a name alone", "A", "", "warning 1"},
		{"a name with a dot", "a.b=1", "", "error 1"},
		{"a name in quotes", `"A"=1`, "warning 1", "error 1"},
		{"UTF-16", "\xff\xfeA\x00=\x00", "error 1: give a text file in UTF-8", "error 1: give a text file in UTF-8"},
		{"a zero byte", "A=1\nB=\x00", "error 2", "error 2"},
		{"Latin-1", "A=caf\xe9", "warning 1", "error 1"},
		{"a byte order mark before a name", "\ufeffA=1", "", "error 1: save the file as UTF-8 without a byte order mark"},
		{"a byte order mark before a comment", "\ufeff# a=b\nA=1", "", ""},
		{"lines that end in CR", "# a\rA=1\rB=2\r", "error 0: save it with LF", ""},
		{"a quote that stays open", "A='1\n2'\nB='3\nC=4", "warning 2", "error 3: close it"},
		{"a variable that no program can get", "A=" + strings.Repeat("x", VariableMax-2), "error 1", "error 1"},
		{"the longest that one can", "A=" + strings.Repeat("x", VariableMax-3), "", ""},
	} {
		for format, c := range map[string]struct {
			found []Error
			want  string
		}{"docker": {CheckDocker(tt.text), tt.docker}, "systemd": {CheckSystemd(tt.text), tt.systemd}} {
			got := ""
			for _, e := range c.found {
				got += fmt.Sprintf("%s %d: %s", map[bool]string{true: "warning", false: "error"}[e.Warning], e.Line, e.Fix)
			}
			if !strings.HasPrefix(got, c.want) || len(c.found) != min(1, len(c.want)) {
				t.Errorf("%s, in %s's format: %q, want %q", tt.name, format, got, c.want)
			}
		}
	}
}
