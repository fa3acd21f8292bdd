package runtime

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
)

// chownTree makes a volume, and all in it, the property of the container's user:
// podman's option U. Ids are the same on both sides of a volume, as it is mapped.
type chownTree struct{ Source string }

func (s chownTree) String() string {
	return "give " + s.Source + ", and all in it, to the container's user"
}

// do changes only what belongs to somebody else, so that a second start is quick.
// It never leaves the directory, whatever links are in it.
func (s chownTree) do(uid, gid int) error {
	root, err := os.OpenRoot(s.Source)
	if errors.Is(err, syscall.ENOTDIR) {
		return os.Lchown(s.Source, uid, gid)
	}
	if err != nil {
		return err
	}
	defer root.Close()
	err = fs.WalkDir(root.FS(), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil // another program uses the volume, too
		}
		if err != nil {
			return err
		}
		if has, ok := info.Sys().(*syscall.Stat_t); ok && int(has.Uid) == uid && int(has.Gid) == gid {
			return nil
		}
		return root.Lchown(name, uid, gid)
	})
	if err != nil {
		return fmt.Errorf("give %s to user %d: %w", s.Source, uid, err)
	}
	return nil
}
