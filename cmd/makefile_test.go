package cmd_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// TestChecksCanFail runs the Makefile in a tree without git, as from a tarball.
func TestChecksCanFail(t *testing.T) {
	needs.Program(t, "make", "make")
	top, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	const prepare = `mkdir agent cmd engine functional registry unit; cp "$0/Makefile" .; cp -r "$0/cmd/release" cmd; `
	// unbuilt makes a target without installing, building or booting anything.
	const unbuilt = `echo 'echo "selected $TESTS, $*"' >go; make GO='sh go' -o deps -o build -o bin/gotestsum `
	for _, tt := range []struct {
		script, want string
		passes       bool
	}{
		{"echo 'package unit' >unit/a.go; make format", "", true},
		{"echo 'package  unit' >unit/a.go; make format", "not formatted: unit/a.go", false},
		{"echo 'no Go' >unit/a.go; make format", "unit/a.go", false},
		{"test $(make -s help | wc -l) -le 20; make help", "make test-all", true},
		{unbuilt + "test-all TESTS='A$|B$' ARGS='-seed 2'", "selected A$|B$, run ./functional/suite test-all -seed 2", true},
		{unbuilt + "soak GO=false", "soak] Error", false},
		{unbuilt + "lint GO=false", "lint] Error", false},
		{"mkdir -p bin/raced/failures/TestA; " + unbuilt + "-i raced-programs; ls bin/raced/failures", "TestA", true},
	} {
		cmd := exec.Command("sh", "-ec", prepare+tt.script, top)
		cmd.Dir = t.TempDir()
		cmd.Env = append(os.Environ(), "GIT_CEILING_DIRECTORIES="+filepath.Dir(cmd.Dir))
		if out, err := cmd.CombinedOutput(); (err == nil) != tt.passes || !strings.Contains(string(out), tt.want) {
			t.Errorf("%s: %v; want success: %v, with %q\n%s", tt.script, err, tt.passes, tt.want, out)
		}
	}
}
