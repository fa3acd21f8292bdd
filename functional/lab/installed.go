package lab

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// hideInstalled hides a clusterd that is installed in a system from machines that boot it.
// Programs below /usr/local would come before the lab's own, and an older release would
// get programs and units that it doesn't have. What stands in for docker and podman is
// hidden, too, and so are their real units. What the layer has already stays.
func hideInstalled(layer, system string) error {
	var patterns []string
	for _, prefix := range []string{"usr", "usr/local"} {
		for _, name := range append(slices.Collect(maps.Keys(programs)), "docker") {
			patterns = append(patterns, filepath.Join(prefix, "bin", name))
		}
		for _, name := range []string{"clusterd*", "nsrun-*", "docker.*", "podman.*"} {
			patterns = append(patterns, filepath.Join(prefix, "lib/systemd/system", name))
		}
	}
	for _, pattern := range patterns {
		found, err := fs.Glob(os.DirFS(system), pattern)
		if err != nil {
			return err
		}
		for _, path := range found {
			if err := whiteout(filepath.Join(layer, path)); err != nil && !errors.Is(err, fs.ErrExist) {
				return err
			}
		}
	}
	return nil
}

// whiteout makes an overlay show nothing at path.
func whiteout(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := unix.Mknod(path, unix.S_IFCHR, 0); err != nil {
		return &fs.PathError{Op: "hide", Path: path, Err: err}
	}
	return nil
}
