package lab

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// TestInstalledIsHidden lays a lab's layer over a system that has clusterd installed twice.
func TestInstalledIsHidden(t *testing.T) {
	needs.Root(t)
	layer, system, merged := t.TempDir(), t.TempDir(), t.TempDir()
	for dir, paths := range map[string]string{
		layer: "usr/bin/clusterctl",
		system: "usr/bin/clusterctl usr/bin/nsrun-output usr/bin/ls usr/local/bin/clusterctl usr/local/bin/docker " +
			"usr/lib/systemd/system/clusterd-names.socket usr/lib/systemd/system/dbus.socket usr/local/lib/systemd/system/clusterd.service",
	} {
		for path := range strings.FieldsSeq(paths) {
			if err := putFile(filepath.Join(dir, path), dir, 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := hideInstalled(layer, system); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("overlay", merged, "overlay", unix.MS_RDONLY, "lowerdir="+layer+":"+system); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Unmount(merged, unix.MNT_DETACH) }() // if not, the directory can't be removed, which fails the test
	var seen []string
	err := fs.WalkDir(os.DirFS(merged), ".", func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		from, err := os.ReadFile(filepath.Join(merged, path))
		seen = append(seen, path+map[string]string{layer: " of the lab"}[string(from)])
		return err
	})
	const want = "usr/bin/clusterctl of the lab; usr/bin/ls; usr/lib/systemd/system/dbus.socket"
	if got := strings.Join(seen, "; "); err != nil || got != want {
		t.Errorf("a machine sees %s, %v\nwant %s", got, err, want)
	}
}
