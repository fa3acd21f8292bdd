package bundle

import (
	"reflect"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
)

var some = []File{
	{Path: "app.env", Mode: 0o600, Hash: unit.HashOf([]byte("A=1\n"))},
	{Path: "conf", Mode: 0o755},
	{Path: "conf/with space\n\"ü", Mode: 0o644, Hash: unit.HashOf(nil)},
}

func TestTextAndFilesComeApartAgain(t *testing.T) {
	for _, text := range []string{"", "[Service]\n", "[Service]", "a\\", "a\r", "a\r\n", "# ü\n\n", string(Append([]byte("a"), some[:1]))} {
		whole := Append([]byte(text), some)
		own, files := Cut(whole)
		if string(own) != text || !reflect.DeepEqual(files, some) {
			t.Errorf("%q comes back as %q with %v", text, own, files)
		}
	}
	if got := string(Append([]byte("x"), nil)); got != "x" {
		t.Errorf("without files the text becomes %q", got)
	}
}

func TestCommentsOfOthersAreNotFiles(t *testing.T) {
	good := string(Append([]byte("[Service]\n"), some[:2]))
	for name, text := range map[string]string{
		"changed":        good + "# more\n",
		"cut short":      good[:len(good)-1],
		"leads out":      strings.Replace(good, " app.env", " ../app.env", 1),
		"absolute":       strings.Replace(good, " app.env", " /app.env", 1),
		"not a hash":     strings.Replace(good, "#  0600 ", "#  0600 x", 1),
		"setuid":         strings.Replace(good, "0600", "4755", 1),
		"header alone":   "[Service]\n" + header,
		"twice the same": good + some[1].line(),
	} {
		if own, files := Cut([]byte(text)); len(files) > 0 || string(own) != text {
			t.Errorf("%s: has the files %v", name, files)
		}
	}
}

func FuzzCut(f *testing.F) {
	f.Add(Append([]byte("[Service]\n"), some))
	f.Add([]byte("#  0644 - x\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		own, files := Cut(text)
		if again := Append(own, files); string(again) != string(text) {
			t.Fatalf("%q comes back as %q", text, again)
		}
		whole := Append(text, some)
		if own, files := Cut(whole); string(own) != string(text) || !reflect.DeepEqual(files, some) {
			t.Fatalf("%q with files comes back as %q with %v", text, own, files)
		}
	})
}
