// Package needs skips a test that this user or machine can't run, and names what is missing.
// make test-all first installs the packages and makes the targets that the calls name in literals;
// there and in CI, such a skip is a failure.
package needs

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// Root skips the test for other users.
func Root(t testing.TB) {
	t.Helper()
	if os.Geteuid() != 0 {
		lacks(t, "root")
	}
}

// Program returns the path of a program from a Debian package, or skips the test.
func Program(t testing.TB, name, debianPackage string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		lacks(t, "%s: install the package %s", name, debianPackage)
	}
	return path
}

// Built returns the absolute path of a file that a target of the Makefile builds, or skips the test.
func Built(t testing.TB, path, target string) string {
	t.Helper()
	if _, err := os.Stat(path); err != nil {
		lacks(t, "%s: make %s", filepath.Base(path), target)
	}
	absolute, err := filepath.Abs(path)
	if err != nil {
		t.Fatal(err)
	}
	return absolute
}

// defaultTimeout is go test's limit for a package. The lab tests together take longer.
const defaultTimeout = 10 * time.Minute

// Lab skips a test that boots machines with the programs in bin, unless that can work.
func Lab(t testing.TB, bin string) {
	t.Helper()
	if testing.Short() {
		t.Skip("boots machines, so -short leaves it out")
	}
	Root(t)
	Built(t, filepath.Join(bin, "clusterctl"), "build")
	Program(t, "journalctl", "systemd")
	Program(t, "dbus-daemon", "dbus")
	Program(t, "busybox", "busybox-static")
	Program(t, "nft", "nftables")
	Program(t, "btrfs", "btrfs-progs")
	Program(t, "restic", "restic")
	runsAll := flag.Lookup("test.run").Value.String()+flag.Lookup("test.bench").Value.String() == ""
	if runsAll && flag.Lookup("test.timeout").Value.String() == defaultTimeout.String() {
		lacks(t, "more than go test's ten minutes: make test-all, or give -run or -timeout")
	}
}

// lacks fails a benchmark: it runs only on request, and go test would not show its skip.
func lacks(t testing.TB, format string, args ...any) {
	t.Helper()
	if _, isBenchmark := t.(*testing.B); isBenchmark {
		t.Fatalf("needs "+format, args...)
	}
	t.Skipf("needs "+format, args...)
}
