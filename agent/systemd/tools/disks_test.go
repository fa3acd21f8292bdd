package tools

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestDisksAreListedOnce(t *testing.T) {
	root := t.TempDir()
	check := func(when string, err error, want ...string) {
		t.Helper()
		var got []string
		for _, d := range disksUsage(root) {
			got = append(got, d.Dir)
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: the disks are %q, want %q; %v", when, got, want, err)
		}
	}
	pool := filepath.Join(root, poolDir)
	check("on a new machine", nil, "/")
	check("with all on one disk", os.MkdirAll(pool, 0o700), "/")
	check("with a disk for the pool", errors.Join(os.Remove(pool), os.Symlink("/dev/shm", pool)), "/", poolDir)
	check("with a pool in a file", os.WriteFile(pool+".img", nil, 0o600), "/")
}
