package store

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// dirWith returns a new directory with empty files.
func dirWith(t *testing.T, files string) string {
	dir := t.TempDir()
	for name := range strings.FieldsSeq(files) {
		must(t, os.MkdirAll(filepath.Dir(dir+"/"+name), 0o755))
		must(t, os.WriteFile(dir+"/"+name, nil, 0o644))
	}
	return dir
}

func contentWith(t *testing.T, files string) Content {
	root := dirWith(t, files)
	must(t, os.Chmod(root, 0o751))
	fd, err := unix.Open(filepath.Dir(root), unix.O_PATH|unix.O_DIRECTORY, 0)
	must(t, err)
	t.Cleanup(func() { unix.Close(fd) })
	return Content{Root: fd, Path: "/" + filepath.Base(root)}
}

func expectEntries(t *testing.T, dir, want string) {
	t.Helper()
	paths, err := filepath.Glob(dir + "/*")
	must(t, err)
	if got := strings.ReplaceAll(strings.Join(paths, " "), dir+"/", ""); got != want {
		t.Errorf("the directory has %q, want %q", got, want)
	}
}

func TestFillBoundResumes(t *testing.T) {
	for _, c := range []struct {
		name, has, want string
		copies          bool
	}{
		{"empty", "", "a b", true},
		{"with data", "own", "own", false},
		{"killed while copying", ".nsrun-copying/a", "a b", true},
		{"killed, and then given data", ".nsrun-copying/a own", "own", false},
		{"killed while moving", "a .nsrun-copied/b/c", "a b", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := dirWith(t, c.has)
			must(t, testDir(t).FillBound(dir, contentWith(t, "a b/c")))
			expectEntries(t, dir, c.want)
			info, err := os.Stat(dir)
			must(t, err)
			if (info.Mode().Perm() == 0o751) != c.copies {
				t.Errorf("its mode is %v", info.Mode())
			}
		})
	}
}

func TestFillBoundLeavesNothingAfterAFailure(t *testing.T) {
	dir := t.TempDir()
	if testDir(t).FillBound(dir, contentWith(t, "a "+strings.Repeat("d/", fillDepthMax+1)+"f")) == nil {
		t.Error("a tree that is too deep was copied")
	}
	expectEntries(t, dir, "")
}

func TestFillBoundFollowsNoLinkOfAContainer(t *testing.T) {
	for _, name := range []string{".nsrun-copying", ".nsrun-copied"} {
		dir, outside := dirWith(t, "own"), dirWith(t, "private")
		must(t, os.Symlink(outside, dir+"/"+name))
		must(t, testDir(t).FillBound(dir, contentWith(t, "a")))
		expectEntries(t, outside, "private")
	}
}
