package cluster

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/seal"
)

// Bin is where make build puts the programs, or where the environment says.
var Bin = cmp.Or(os.Getenv("CLUSTERD_BIN"), "bin")

// The flags of all test programs that call [Main].
var (
	Keep   = flag.Bool("keep", false, "leave the shared labs up after the tests")
	System = flag.String("system", "", "directory with the system that machines boot; empty: this host's")
	V2     = flag.Bool("cgroup-v2", false, "show machines nothing but cgroup v2")
)

// Main runs the tests of a package, and returns their exit code. They run in the top directory of
// the source, so a path such as bin/helpers or functional/testdata means the same in all packages.
func Main(m *testing.M) int {
	flag.Parse()
	subject, err := enterSource()
	if err == nil {
		err = joinQueue()
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "functional tests: %v\n", err)
		return 1
	}
	sharedLabs.subject = subject
	code := seal.Clients(m)
	if err := sharedLabs.down(); err != nil {
		fmt.Fprintf(os.Stderr, "functional tests: take the shared labs down: %v\n", err)
		return 1
	}
	return code
}

// enterSource changes to the top directory of the source. It returns the name of the directory in
// which go test has started the program, which is the subject of the tests.
func enterSource() (subject string, err error) {
	start, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for dir := start; ; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return filepath.Base(start), errors.Join(os.Chdir(dir), os.Setenv("PWD", dir))
		}
		if dir == filepath.Dir(dir) {
			return "", fmt.Errorf("find the source: no go.mod in %s or above it; run the tests in a checkout", start)
		}
	}
}
