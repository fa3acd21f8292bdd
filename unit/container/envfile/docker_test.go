package envfile

import (
	"slices"
	"strings"
	"testing"
)

func TestDocker(t *testing.T) {
	got, err := Docker("# no\nA=1\n\n  B=\"x y\"  \r\nC\nD=a=b#c\n")
	if want := `A=1|B="x y"  |C|D=a=b#c`; err != nil || strings.Join(got, "|") != want {
		t.Errorf("%q, %v; want %s", got, err, want)
	}
	for _, bad := range []string{"=x", "A B=1", "A=\x00", "\xff\xfeA\x00=\x00"} {
		if _, err := Docker(bad); err == nil {
			t.Errorf("%q: no error", bad)
		}
	}
}

func FuzzDocker(f *testing.F) {
	f.Add("A=1\n#\nB\n")
	f.Add("\r\r")
	f.Add(" \xfe\xff")
	f.Fuzz(func(t *testing.T, text string) {
		entries, err := Docker(text)
		if err != nil {
			return
		}
		// At the start of a file, an entry's first bytes could be taken for a byte order mark.
		again, err := Docker("\n" + strings.Join(entries, "\n"))
		if err != nil || !slices.Equal(again, entries) {
			t.Fatalf("%q read again: %q, %v", entries, again, err)
		}
	})
}
