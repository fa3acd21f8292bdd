package store

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// TestOpenIn_WhileOthersRename: an image whose links lead up can be read on a busy
// machine, too.
func TestOpenIn_WhileOthersRename(t *testing.T) {
	root, busy := t.TempDir(), t.TempDir()
	must(t, errors.Join(os.MkdirAll(root+"/var", 0o755), os.Mkdir(root+"/run", 0o755), os.Symlink("../run", root+"/var/run"), os.Mkdir(busy+"/a", 0o755)))
	fd, err := unix.Open(root, unix.O_PATH|unix.O_DIRECTORY, 0)
	must(t, err)
	defer unix.Close(fd)
	stop, stopped := make(chan struct{}), make(chan error)
	go func() {
		for {
			select {
			case <-stop:
				stopped <- nil
				return
			default:
				if err := errors.Join(os.Rename(busy+"/a", busy+"/b"), os.Rename(busy+"/b", busy+"/a")); err != nil {
					stopped <- err
					return
				}
			}
		}
	}()
	for range 20_000 {
		at, err := OpenIn(fd, "/var/run", unix.O_PATH)
		if err != nil {
			t.Error(err)
			break
		}
		unix.Close(at)
	}
	close(stop)
	if err := <-stopped; err != nil {
		t.Error(err)
	}
}
