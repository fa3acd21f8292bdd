package textfile

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestDecode(t *testing.T) {
	for _, tt := range []struct{ name, content, want, wantUnit string }{
		{"an empty file", "", "", ""},
		{"one byte", "a", "a", "a"},
		{"UTF-8", "ä\r\n", "ä\r\n", "ä\r\n"},
		{"UTF-8 with a mark", "\ufeffä", "ä", "\ufeffä"},
		{"UTF-16, little-endian", "\xff\xfe\xe4\x00\n\x00", "ä\n", "ä\n"},
		{"UTF-16, big-endian", "\xfe\xff\x00\xe4\x00\n", "ä\n", "ä\n"},
		{"UTF-16 without a mark is not guessed", "a\x00b\x00", "a\x00b\x00", "a\x00b\x00"},
		{"invalid UTF-8 is not replaced", "a\xe4b", "a\xe4b", "a\xe4b"},
		{"nor is it after a mark", "\ufeffa\xe4b", "a\xe4b", "\ufeffa\xe4b"},
	} {
		if got := Decode([]byte(tt.content)); string(got) != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
		got, err := io.ReadAll(NewUnitReader(iotest.OneByteReader(strings.NewReader(tt.content))))
		if err != nil || string(got) != tt.wantUnit {
			t.Errorf("%s, as a unit file: got %q, %v; want %q", tt.name, got, err, tt.wantUnit)
		}
	}
}
