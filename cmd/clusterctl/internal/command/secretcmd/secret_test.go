package secretcmd

import (
	"strings"
	"testing"
)

func TestSecretNotes(t *testing.T) {
	for _, tt := range []struct{ text, want string }{
		{"secret", ""},
		{"two\nlines\n", ""},
		{"\x00\x01\x02\x00", ""},
		{"secret\n", "head -c -1 FILE"},
		{"secret\r\n", "head -c -2 FILE"},
		{"\ufeffsecret", "byte order mark"},
		{"\xff\xfep\x00w\x00\n\x00", "byte order mark"},
		{"\xfe\xff\x00p\x00w", "byte order mark"},
	} {
		if got := strings.Join(secretNotes([]byte(tt.text)), "\n"); !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%q: got %q, want %q", tt.text, got, tt.want)
		}
	}
}
