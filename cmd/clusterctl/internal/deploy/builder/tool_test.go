package builder

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// snap is a docker that can write only to a pipe. It prints what a build gets.
const snap = `#!/bin/sh
case $1 in
build) echo "$* format=$BUILDAH_FORMAT token=$TOKEN";;
image) [ $3 != 0123abcd:latest ];;
save) [ $# = 2 ] && [ -p /dev/stdout ] && echo $2;;
esac
`

func TestDockerSavesOneTag(t *testing.T) {
	t.Setenv("PATH", tree(t, "docker", snap))
	for name, want := range map[string]string{"app": "app:latest", "app:1": "app:1", "localhost:5000/app": "localhost:5000/app:latest", "0123abcd": "0123abcd"} {
		archive, _, err := Save(t.Context(), name)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		got, _ := io.ReadAll(archive)
		if archive.Close(); string(got) != want+"\n" {
			t.Errorf("%s: it saves %q, want %s", name, got, want)
		}
	}
}

func mustHash(t *testing.T, dir, settings string) string {
	t.Helper()
	b, err := readIn(dir, settings)
	if err != nil {
		t.Fatal(err)
	}
	hash, err := b.Hash("amd64")
	if err != nil {
		t.Fatal(err)
	}
	return hash
}

func TestBuilderGets(t *testing.T) {
	t.Setenv("PATH", tree(t, "docker", snap))
	t.Setenv("SSH_AUTH_SOCK", "")
	os.Unsetenv("SSH_AUTH_SOCK")
	dir := tree(t, "Containerfile", "", "key", "")
	build := func(settings string, o Options) (string, error) {
		b, err := readIn(dir, settings+"\n")
		if err != nil {
			return "", err
		}
		b.Options, b.Variables = o, map[string]string{"TOKEN": "hunter2"}
		tool, err := b.Builder(t.Context())
		if err != nil {
			return "", err
		}
		var said strings.Builder
		archive, err := tool.Run(t.Context(), "amd64", mustHash(t, dir, ""), &said) // none of these may change the hash
		if err != nil {
			return "", err
		}
		return said.String(), archive.Close()
	}
	for _, tt := range []struct {
		settings string
		options  Options
		want     string
	}{
		{"", Options{}, "format=docker"},
		{"Secret=id=a,src=key", Options{}, "--secret=id=a,src=DIR/key DIR"},
		{"Secret=id=a,env=TOKEN", Options{}, "--secret=id=a,env=TOKEN DIR format=docker token=hunter2"},
		{"Secret=id=a,env=NOBODY_SETS_IT", Options{}, "needs the variable NOBODY_SETS_IT"},
		{"Secret=id=a,src=none", Options{}, "needs the file DIR/none"},
		{"Secret=id=a,src=key,env=TOKEN", Options{}, "app.build:3: Secret= needs"},
		{"Secret=id=a,src=one,two", Options{}, "app.build:3: Secret= needs"},
		{"SSH=git=key", Options{}, "--ssh=git=DIR/key DIR"},
		{"SSH=default", Options{}, "needs the variable SSH_AUTH_SOCK"},
		{"SSH==key", Options{}, "app.build:3: SSH= needs"},
		{"", Options{Pull: true, NoCache: true, Args: []string{"A=1"}, SSH: []string{"default"}}, "--pull --ssh=default --build-arg=A=1 --no-cache DIR"},
	} {
		if got := strings.ReplaceAll(fmt.Sprint(build(tt.settings, tt.options)), dir, "DIR"); !strings.Contains(got, tt.want) {
			t.Errorf("%q: got %s, want %s", tt.settings, got, tt.want)
		}
	}
}

func TestHashOfModes(t *testing.T) {
	dir := tree(t, "Containerfile", "", "dir/file", "")
	hash := func(path string, mode os.FileMode) string {
		if err := os.Chmod(filepath.Join(dir, path), mode); err != nil {
			t.Fatal(err)
		}
		return mustHash(t, dir, "")
	}
	for _, tt := range []struct {
		path     string
		from, to os.FileMode
		counts   bool
	}{
		{"dir/file", 0o600, 0o644, true},
		{"dir/file", 0o600, 0o640, true},
		{"dir/file", 0o744, 0o755, true},
		{"dir", 0o700, 0o755, true},
		{"dir/file", 0o664, 0o644, false}, // another umask
		{"dir", 0o775, 0o755, false},
	} {
		if counts := hash(tt.path, tt.from) != hash(tt.path, tt.to); counts != tt.counts {
			t.Errorf("%s from %o to %o: it counts: %t", tt.path, tt.from, tt.to, counts)
		}
	}
	// With another hash than that of stored images, an upgrade would rebuild and restart everything.
	if got := hash("Containerfile", 0o755); got != "2634a416ecd95730411cf905d7054bf18ecf1c54df53fce5023245788415a822" {
		t.Errorf("usual modes have the hash %s", got)
	}
}
