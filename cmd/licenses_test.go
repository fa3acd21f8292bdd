package cmd_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// linkedModules is a program that embeds a script and links a package of a module. On macOS, it
// also links a module that has no licence.
const linkedModules = `put() { mkdir -p "$(dirname "$1")"; printf "$2\n" >"$1"; }
put go.mod 'module own.test\ngo 1.26\nrequire (\nlib.test v1.2.3\nmac.test v1.0.0\n)\nreplace lib.test => ./lib\nreplace mac.test => ./mac'
put main.go 'package main\nimport ("embed"; _ "lib.test/a/b")\n//go:embed static/chart/chart.js\nvar files embed.FS'
put main_darwin.go 'package main\nimport _ "mac.test"'
put main_test.go 'package main\nimport _ "mac.test"'
put static/chart/chart.js ''
put lib/go.mod 'module lib.test'; put lib/a/b/b.go 'package b'; put lib/LICENSE 'terms of lib'
put mac/go.mod 'module mac.test'; put mac/mac.go 'package mac'
put LICENSE UNWANTED; put lib/unused/LICENSE UNWANTED; put lib/license.go 'package UNWANTED'
`

//test:slow it reads the licences of all modules
func TestLicensesOfLinkedCode(t *testing.T) {
	script, err := filepath.Abs("package/licenses.sh")
	if err != nil {
		t.Fatal(err)
	}
	const refusal = "lib.test@v1.2.3 is linked, but has no licence file"
	for _, tt := range []struct {
		name, change, want string
		passes             bool
	}{
		{"a module", "", "lib.test@v1.2.3/LICENSE\n\nterms of lib", true},
		{"Go itself", "", "The Go Authors", true},
		{"another spelling", "mv lib/LICENSE lib/Licence.md", "terms of lib", true},
		{"GNU's name", "mv lib/LICENSE lib/COPYING", "terms of lib", true},
		{"a second licence", "put lib/LICENSE-MIT second", "LICENSE-MIT\n\nsecond", true},
		{"a notice", "put lib/NOTICE.txt credit", "NOTICE.txt\n\ncredit", true},
		{"code that a module has copied", "put lib/a/LICENSE copied", "lib.test@v1.2.3/a/LICENSE\n\ncopied", true},
		{"an embedded asset", "put static/chart/LICENSE chart", "own.test/static/chart/LICENSE\n\nchart", true},
		{"no licence", "rm lib/LICENSE", refusal, false},
		{"an empty licence", ": >lib/LICENSE", refusal, false},
		{"only a notice", "mv lib/LICENSE lib/NOTICE", refusal, false},
		{"a licence for only a part", "mv lib/LICENSE lib/a", refusal, false},
		{"no licence on another system", "export GOOS=darwin", "mac.test@v1.0.0 is linked", false},
		{"a package that can't be found", "rm -r lib/a", "lib.test/a/b", false},
	} {
		cmd := exec.Command("sh", "-ec", linkedModules+tt.change+"\n"+`"$0" .`, script)
		cmd.Dir = filepath.Join(t.TempDir(), "with a blank")
		cmd.Env = append(os.Environ(), "GOPROXY=off")
		if err := os.Mkdir(cmd.Dir, 0o755); err != nil {
			t.Fatal(err)
		}
		out, err := cmd.CombinedOutput()
		if (err == nil) != tt.passes || !strings.Contains(string(out), tt.want) {
			t.Errorf("%s: %v; want success: %v, with %q\n%s", tt.name, err, tt.passes, tt.want, out)
		}
		if strings.Contains(string(out), "UNWANTED") {
			t.Errorf("%s: a file is listed that is no licence of a dependency:\n%s", tt.name, out)
		}
	}
}
