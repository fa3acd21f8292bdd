package release

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

func TestVersionOfModule(t *testing.T) {
	for recorded, want := range map[string]string{
		"":                                   Number,
		"v0.7.1":                             "0.7.1",
		"v0.0.0-20260102030405-0123456789ab": Number + "+20260102030405.0123456789ab",
		"v0.0.0-20260102030405-0123456789ab+dirty": Number + "+20260102030405.0123456789ab.dirty",
	} {
		if got := ofModule(recorded); got != want {
			t.Errorf("%q: got %s, want %s", recorded, got, want)
		}
	}
}

// inRepository runs a script in a new repository with this package, the Makefile and two commits.
// Its function "version" prints the version that make gives to packages.
func inRepository(t *testing.T, script string) string {
	t.Helper()
	needs.Program(t, "git", "git")
	needs.Program(t, "make", "make")
	top, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	// The file "commit" is written anew, because this test may itself run from a tarball.
	const prepare = `mkdir cmd; cp "$0/Makefile" .; cp -r "$0/cmd/release" cmd; echo '$Format:%ct %H$' >cmd/release/commit
		commit() { GIT_AUTHOR_DATE=$1 GIT_COMMITTER_DATE=$1 git -c user.name=a -c user.email=a@example.org commit -qam a --allow-empty; }
		version() { make -s "$@" --eval 'version: ; @echo $(PACKAGE_VERSION)' version; }
		git init -q -b main; git add .; commit 2026-01-02T09:00:00+0900; commit 2026-01-02T03:04:05+0000
		`
	cmd := exec.Command("sh", "-ec", prepare+script, top)
	cmd.Dir, cmd.Env = t.TempDir(), []string{"PATH=" + os.Getenv("PATH"), "TZ=EST5", "GIT_CONFIG_NOSYSTEM=1"}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

func TestEachFormOfTheSourceHasItsVersion(t *testing.T) {
	full := Number + "+20260102030405." + inRepository(t, "git rev-parse --short=12 HEAD")
	for _, tt := range []struct{ name, script, want string }{
		{"clone", "version", full},
		{"shallow clone", `git clone -q --depth 1 "file://$PWD" s; version -C s`, full},
		{"tarball inside another repository", "git archive --prefix=t/ HEAD | tar x; commit 2026-05-05T00:00:00Z; version -C t", full},
		{"changed clone", "echo >>Makefile; version", full + ".dirty"},
		{"copy of the files", "rm -rf .git; version", Number},
		{"date of a clone's files", "sh cmd/release/version.sh seconds", "1767323045"},
		{"date of a tarball's files", "git archive --prefix=t/ HEAD | tar x; sh t/cmd/release/version.sh seconds", "1767323045"},
		{"date of a copy's files", "rm -rf .git; sh cmd/release/version.sh seconds", "946684800"},
		{"given version", "version VERSION=v7.1.0", "7.1.0"},
	} {
		if got := inRepository(t, tt.script); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestPackagesUpgrade(t *testing.T) {
	needs.Program(t, "dpkg", "dpkg")
	const released = "0.0.1315+f1e9da58 0.0.1989+11b9379f 0.4.0+20270101062340.0a82093c819b " // of 0.2 to 0.4
	rising := strings.Fields(released + Number + " " + inRepository(t, `git checkout -q HEAD^; version
		git checkout -q main; version
		echo >>Makefile; version
		commit 2026-01-02T03:04:06Z; version
		rm -rf .git; sed -i '/^const Number/s/"$/1"/' cmd/release/release.go; version`))
	for i, newer := range rising[1:] {
		if out, err := exec.Command("dpkg", "--compare-versions", rising[i], "lt", newer).CombinedOutput(); err != nil || len(out) > 0 {
			t.Errorf("%s is no upgrade of %s: %v %s", newer, rising[i], err, out)
		}
	}
}
