package envfile

import (
	"strings"
	"testing"
)

func TestSystemd(t *testing.T) {
	for _, tt := range []struct{ name, text, want string }{
		{"plain lines", "A=1\nB=two words  \n", "A=1|B=two words"},
		{"notes and lines that say nothing", "# A=1\n;B=2\n\n nonsense\nC=3", "C=3"},
		{"quotes", `A="x y " ` + "\n" + `B='$x \n'` + "\nC=it's", `A=x y |B=$x \n|C=it's`},
		{"escapes", `A="a\"b\$c\d"` + "\nB=a\\ b\\\nc\nC=", `A=a"b$c\d|B=a bc|C=`},
		{"a value over lines", "A=\"one\ntwo\"\nB=1", "A=one\ntwo|B=1"},
		{"what ends in the middle", "A=\"one\\", "A="},
		{"lines that end in CR", "# a\rA=1\rB=2\r", "A=1|B=2"},
		{"parts", `A="a" 'b'c` + "\r\n", "A=abc"},
	} {
		got := strings.Join(Systemd(tt.text), "|")
		if got != tt.want {
			t.Errorf("%s: %q, want %q", tt.name, got, tt.want)
		}
	}
}

func FuzzSystemd(f *testing.F) {
	f.Add("A=\"x\\\ny\" 'z'\n#\nB")
	f.Fuzz(func(t *testing.T, text string) {
		for _, entry := range Systemd(text) {
			if !strings.Contains(entry, "=") {
				t.Errorf("%q of %q", entry, text)
			}
		}
	})
}
