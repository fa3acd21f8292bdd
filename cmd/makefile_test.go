package cmd_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/needs"
)

// TestChecksCanFail runs the Makefile in a tree without git, as from a tarball.
func TestChecksCanFail(t *testing.T) {
	needs.Program(t, "make", "make")
	top, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	const prepare = `mkdir agent cmd engine functional registry unit; cp "$0/Makefile" .; cp "$0/functional/steps.sh" functional; `
	for _, tt := range []struct {
		script, want string
		passes       bool
	}{
		{"echo 'package unit' >unit/a.go; make format", "", true},
		{"echo 'package  unit' >unit/a.go; make format", "not formatted: unit/a.go", false},
		{"echo 'no Go' >unit/a.go; make format", "unit/a.go", false},
		{"make -o build package", "a downgrade", false},
		{"make test-rest REST='format help'", "s  make help", true},
		{"make test-rest REST='missing help'", "s  make missing\npassed", false},
	} {
		cmd := exec.Command("sh", "-ec", prepare+tt.script, top)
		cmd.Dir = t.TempDir()
		cmd.Env = append(os.Environ(), "GIT_CEILING_DIRECTORIES="+filepath.Dir(cmd.Dir))
		if out, err := cmd.CombinedOutput(); (err == nil) != tt.passes || !strings.Contains(string(out), tt.want) {
			t.Errorf("%s: %v; want success: %v, with %q\n%s", tt.script, err, tt.passes, tt.want, out)
		}
	}
}
