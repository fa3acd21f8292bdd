package runtime

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/store"
)

// chownTree makes a volume, and all in it, the property of the container's user:
// podman's option U. Ids are the same on both sides of a volume, as it is mapped.
type chownTree struct{ Source, SubPath string }

func (s chownTree) String() string {
	return "give " + path.Join(s.Source, s.SubPath) + ", and all in it, to the container's user"
}

// do changes only what belongs to somebody else, so that a second start is quick.
// It never leaves the directory, whatever links are in it.
func (s chownTree) do(uid, gid int) error {
	dir := s.Source
	if s.SubPath != "" {
		fd, file, err := store.OpenSubPath(s.Source, s.SubPath)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		if file {
			return os.NewSyscallError("chown "+s.SubPath, unix.Fchownat(fd, "", uid, gid, unix.AT_EMPTY_PATH))
		}
		dir = "/proc/self/fd/" + strconv.Itoa(fd)
	}
	root, err := os.OpenRoot(dir)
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
