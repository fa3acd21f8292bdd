package container

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// TestPlainUnitsNameFilesBesideThem: systemd gets absolute paths, and the user's text can
// be recovered from what it gets.
func TestPlainUnitsNameFilesBesideThem(t *testing.T) {
	came := []bundle.File{
		{Path: "app.env", Mode: 0o600, Hash: unit.HashOf([]byte("A=1\n"))},
		{Path: "conf", Mode: 0o755},
		{Path: "conf/a b", Mode: 0o644, Hash: unit.HashOf([]byte("b"))},
	}
	for _, test := range []struct{ name, line, want string }{
		{"a file of variables", "EnvironmentFile=./app.env", "EnvironmentFile=DIR/app.env"},
		{"one that may be missing", "EnvironmentFile = -./app.env ", "EnvironmentFile = -DIR/app.env "},
		{"one that is missing", "EnvironmentFile=-./none.env", "EnvironmentFile=-DIR/none.env"},
		{"a credential", "LoadCredential=app.conf:./conf/a b", "LoadCredential=app.conf:DIR/conf/a b"},
		{"a directory of credentials", "LoadCredential=conf:./conf", "LoadCredential=conf:DIR/conf"},
		{"one of the machine's", "LoadCredential=app.conf:/etc/./app.conf", ""},
		{"systemd's own store", "LoadCredential=app.conf", ""},
		{"words of a command", "ExecStop=/bin/cat ./app.env", ""},
	} {
		src := string(bundle.Append([]byte("[Service]\nExecStart=/bin/true\n"+test.line+"\n"), came))
		l, err := Load("web.service", []byte(src))
		if err != nil {
			t.Fatal(err)
		}
		want := src
		if test.want != "" {
			want = strings.Replace(src, test.line, strings.ReplaceAll(test.want, "DIR", bundle.DirOf(unit.HashOf([]byte(src)))), 1)
		}
		if string(l.Text) != want {
			t.Errorf("%s: systemd gets %s", test.name, l.Text)
		}
		if back, ok := Source(l.Text); test.want != "" && (!ok || string(back) != src) {
			t.Errorf("%s: comes back as %v, %s", test.name, ok, back)
		}
		f, err := unit.Parse("web.service", []byte(src))
		if err != nil {
			t.Fatal(err)
		}
		if problems := Check("web.service", f, unit.CheckOptions{}); len(problems) > 0 {
			t.Errorf("%s: %v", test.name, problems)
		}
	}
}

func TestFilesThatCantComeWithAPlainUnit(t *testing.T) {
	for line, want := range map[string]string{
		"EnvironmentFile=./none.env":         "did-not-come-along",
		"EnvironmentFile=../app.env":         "not-in-directory-of-unit",
		"EnvironmentFile=./a/../../app.env":  "not-in-directory-of-unit-2",
		"LoadCredential=a:./%H.env":          "known-on-unit-machine",
		"EnvironmentFile=./*.env":            "by-pattern",
		"EnvironmentFile=./a//app.env":       "write-on-one-line ./a/app.env",
		"EnvironmentFile=./conf":             "is-directory",
		"EnvironmentFile=\\\n ./app.env":     "on-one-line",
		"LoadCredential=app:./conf/../a.env": "write ./a.env",
	} {
		src := bundle.Append([]byte("[Service]\nExecStart=/bin/true\n"+line+"\n"), []bundle.File{{Path: "conf", Mode: 0o755}})
		f, err := unit.Parse("web.service", src)
		if err != nil {
			t.Fatal(err)
		}
		problems := Check("web.service", f, unit.CheckOptions{})
		if len(problems) != 1 || problems[0].Warning || problems[0].Line != 3 || !golden.Matches(t, &problems[0], want) {
			t.Errorf("%s: %v", line, problems)
		}
	}
}
