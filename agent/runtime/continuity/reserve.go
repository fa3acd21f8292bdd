package continuity

import (
	"errors"

	"golang.org/x/sys/unix"
)

// Reserve takes one of a unit's volumes for this process, until it ends or runs another program.
// isFree is false if another process has reserved the volume.
func (d Dir) Reserve(unit, volume string) (isFree bool, err error) {
	// Not an os.File, which would be closed once nothing refers to it.
	fd, err := unix.Open(d.path(unit, "volume."+volume), unix.O_RDONLY|unix.O_CREAT|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return false, err
	}
	if err = unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB); err == nil {
		return true, nil
	}
	unix.Close(fd)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return false, nil
	}
	return false, err
}
