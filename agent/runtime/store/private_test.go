package store

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// Other users could run the setuid programs that a container has left in a volume.
func TestVolumesAreClosedToOtherUsers(t *testing.T) {
	for name, use := range map[string]func(*Dir) error{
		"mount": func(d *Dir) error {
			_, err := d.Volumes().Ensure("data")
			return err
		},
		"create": func(d *Dir) error {
			return d.Volumes().Create("data", VolumeInfo{Aliases: []string{"data.volume"}}, os.Getuid(), os.Getgid())
		},
	} {
		for _, existed := range []bool{false, true} {
			d := New(filepath.Join(t.TempDir(), "nsrun"), t.TempDir())
			var err error
			if existed { // and is open to others
				err = os.MkdirAll(d.Path("volumes", "data"), 0o755)
			}
			if err := errors.Join(err, use(d)); err != nil {
				t.Fatal(err)
			}
			if info, err := os.Stat(d.Path("volumes")); err != nil || info.Mode().Perm() != 0o700 {
				t.Errorf("%s (existed: %v): the directory of volumes is %v, %v", name, existed, info, err)
			}
		}
	}
}
