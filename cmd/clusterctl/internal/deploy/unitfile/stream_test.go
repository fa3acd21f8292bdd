package unitfile

import (
	"io"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/unit"
)

// endless repeats a text, and counts the bytes that were read.
type endless struct {
	text string
	read int
}

func (e *endless) Read(p []byte) (int, error) {
	n := 0
	for n < len(p) {
		n += copy(p[n:], e.text[(e.read+n)%len(e.text):])
	}
	e.read += n
	return n, nil
}

func TestEndlessStandardInputIsRefusedEarly(t *testing.T) {
	const early = 3 * unit.FileMax
	for _, tt := range []struct {
		what, name, first, repeated, want string
		readMax                           int
	}{
		{"zero bytes", "web.service", "", "\x00", "more-than-bytes web.service 1048576", early},
		{"lines", "", "# web.service\n", "Nice=1\n", "more-than-bytes-2 web.service 1048576", early},
		{"blank lines", "", "", "\n", "standard-input-has-more 1048576", early},
		{"names", "", "", "# web.service\n", "more-than-units 20000", early},
		{"units", "", "", "# web.service\n" + strings.Repeat("x", 1<<19) + "\n", "more-than-mib 48", streamBytesMax + early},
	} {
		from := &endless{text: tt.repeated}
		_, err := ReadStream("verify", tt.name, io.MultiReader(strings.NewReader(tt.first), from))
		if !golden.Matches(t, err, tt.want) || from.read > tt.readMax {
			t.Errorf("%s: after %d bytes: %v; want %q", tt.what, from.read, err, tt.want)
		}
	}
}

func TestStandardInputAsEditorsSaveIt(t *testing.T) {
	all, err := ReadStream("verify", "", strings.NewReader("\ufeff# a.service\r\n[Unit]\r\n\ufeff# b.service \n[Unit]\n# b.service.d/x.conf\n\ufeff[Service]\n"))
	if err != nil || len(all) != 2 || string(all[0].Text) != "[Unit]\r\n" || string(all[1].Text) != "[Unit]\n# b.service.d/x.conf\n[Service]\n" {
		t.Errorf("with byte order marks: %+v, %v", all, err)
	}
	for content, want := range map[string]string{"\xff\xfe#\x00\n\x00": "#\n", "\ufeff#\n": "\ufeff#\n"} {
		all, err = ReadStream("verify", "a.service", strings.NewReader(content))
		if err != nil || string(all[0].Text) != want {
			t.Errorf("%q: %+v, %v; want %q", content, all, err, want)
		}
	}
	largest := "[Unit]\n#" + strings.Repeat("x", unit.FileMax-len("[Unit]\n#\n")) + "\n"
	if _, err = ReadStream("verify", "", strings.NewReader("# a.service\n"+largest+"\n# b.service\n[Unit]\n")); err != nil {
		t.Errorf("a unit at the limit: %v", err)
	}
}
