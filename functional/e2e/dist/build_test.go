//test:lab it needs root, and the programs and tools of the labs
package dist

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

const top = "../../.."

// shell runs a script that must succeed, and returns its standard output.
func shell(t *testing.T, dir, script string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "bash", append([]string{"-euo", "pipefail", "-c", script, "bash"}, args...)...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	cmd.Env = append(os.Environ(), "LC_ALL=C", "TZ=UTC", "MAKEFLAGS=")
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s%s", script, args, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// copySource returns a copy of the source with new modification times, and with some files of bin/.
// commit is "SECONDS HASH". Other users can reach the copy's parent.
func copySource(t *testing.T, commit string, built ...string) string {
	t.Helper()
	needs.Root(t)
	needs.Program(t, "rpm", "rpm")
	needs.Program(t, "locale-gen", "locales")
	for _, name := range built {
		needs.Built(t, filepath.Join(top, "bin", name), "build bin/nfpm")
	}
	source := filepath.Join(t.TempDir(), "source")
	shell(t, top, `mkdir -p "$1/bin"; chmod a+x "$1/../.."
		tar -c --exclude=./bin --exclude=./.git --exclude=testdata --exclude='*_test.go' . | tar -xm -C "$1"
		echo "$2" >"$1/cmd/release/commit"
		cd bin; cp "${@:3}" "$1/bin"`, append([]string{source, commit}, built...)...)
	return source
}

// makeAsStranger runs make in a copy of the source, without root or a network. The user, host name,
// umask, time zone, locale and Go's directories and settings are all unusual.
// The build cache is a private overlay on the directory cache, or empty if that is "".
func makeAsStranger(t *testing.T, source, cache string, args ...string) {
	t.Helper()
	const script = `home=$(dirname "$PWD")
		mkdir "$home"/{go,modules,locales,tmp,cache,upper,work}
		ls /usr/share/zoneinfo/Pacific/Kiritimati # from tzdata; without it, the zone would be UTC
		localedef -i de_DE -f ISO-8859-1 "$home/locales/de_DE"
		chown -R 54321:54322 "$home"; chmod -R go= .; chmod g+s bin
		mount --bind -o ro "$(go env GOROOT)" "$home/go"
		mount --bind -o ro "$(go env GOMODCACHE)" "$home/modules"
		[ -z "$0" ] || mount -t overlay -o "lowerdir=$0,upperdir=$home/upper,workdir=$home/work" cache "$home/cache"
		find "$home/cache" -maxdepth 1 -exec chown 54321 {} +
		hostname elsewhere; umask 077
		exec setpriv --reuid=54321 --regid=54322 --clear-groups env -i PATH="$home/go/bin:/usr/bin:/bin" \
			HOME="$home" TMPDIR="$home/tmp" USER=stranger TZ=Pacific/Kiritimati LOCPATH="$home/locales" LC_ALL=de_DE \
			GOMODCACHE="$home/modules" GOCACHE="$home/cache" GOPROXY=off GOARM64=v8.2 GOMAXPROCS=1 \
			CLUSTERCTL_ENDPOINT="unix://$home/socket" TAR_OPTIONS=--blocking-factor=7 make -s "$@"`
	shell(t, source, `exec unshare --mount --uts --net bash -euc "$@"`, append([]string{script, cache}, args...)...)
}

func checkIdentical(t *testing.T, first, second string) {
	t.Helper()
	shell(t, ".", `diff -rq "$1" "$2"`, first, second)
}

// expect checks the output of a script.
func expect(t *testing.T, dir, script, want string) {
	t.Helper()
	if got := strings.Join(strings.Fields(shell(t, dir, script)), " "); got != want {
		t.Errorf("%s\n got %s\nwant %s", script, got, want)
	}
}

// unpack checks the layout of an archive, and returns its top directory.
func unpack(t *testing.T, archive string) string {
	t.Helper()
	name, _, _ := strings.Cut(filepath.Base(archive), ".tar")
	dir := t.TempDir()
	shell(t, dir, `tar -xf "$1"`, archive)
	expect(t, dir, "ls -A", name)
	dir = filepath.Join(dir, name)
	expect(t, dir, "ls -AF", "LICENSE THIRD-PARTY-LICENSES clusterctl* clusterctl-compose* packages/ share/")
	expect(t, dir, `find . -printf '%U:%G:%y:%m\n' | sort -u`, "0:0:d:755 0:0:f:644 0:0:f:755")
	shell(t, filepath.Dir(archive), `for package in *.deb *.rpm; do cmp "$package" "$1/packages/$package"; done`, dir)
	shell(t, dir, "test -s share/clusterd/x-cluster.schema.json")
	checkLicenses(t, dir, "THIRD-PARTY-LICENSES", "clusterctl*")
	return dir
}

// unpackServer checks that a deb and an rpm have the same files, and returns their root.
func unpackServer(t *testing.T, dir, arch string) string {
	t.Helper()
	deb, rpm := t.TempDir(), t.TempDir()
	shell(t, dir, `dpkg-deb -x clusterd_*_$1.deb "$3"
		rpm2archive -n - <clusterd-*.$2.rpm | tar -x -C "$4"`, arch, map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[arch], deb, rpm)
	shell(t, dir, `diff -rq --no-dereference "$1" "$2"`, deb, rpm)
	for _, root := range []string{deb, rpm} {
		expect(t, root, `find . -type f -printf '%U:%G:%m\n' | sort -u`, "0:0:644 0:0:755")
	}
	shell(t, deb, "test -s usr/share/clusterd/x-cluster.schema.json")
	checkLicenses(t, deb, "usr/share/doc/clusterd/THIRD-PARTY-LICENSES", "usr/bin")
	return deb
}

// checkLicenses looks for Go and for each module that the linker has recorded in the programs.
func checkLicenses(t *testing.T, dir, file, programs string) {
	t.Helper()
	titles := shell(t, dir, `grep '^======== ' "$1"`, file)
	linked := strings.Fields(shell(t, dir, `go version -m $1 | awk '$1 == "dep" { print $2 "@" $3 } /: go1/ { print $NF }' | sort -u`, programs))
	if len(linked) < 2 {
		t.Fatalf("%s links only %v", programs, linked)
	}
	for _, module := range linked {
		if !strings.Contains(titles, " "+module+"/") {
			t.Errorf("%s lacks %s", file, module)
		}
	}
}
