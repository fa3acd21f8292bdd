package image

import (
	"errors"

	"golang.org/x/sys/unix"
)

// lockBytes sets or ends a lock on bytes of the lock file; a length of 0 reaches to the end. Such
// locks are independent of flock, need no room on the disk, and end with the descriptor.
func (l *fileLock) lockBytes(how int16, at, length int64, wait bool) error {
	command := unix.F_OFD_SETLK
	if wait {
		command = unix.F_OFD_SETLKW
	}
	for {
		err := unix.FcntlFlock(uintptr(l.fd), command, &unix.Flock_t{Type: how, Start: at, Len: length})
		switch {
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.EAGAIN):
			return errLocked
		default:
			return err
		}
	}
}

// isByteLocked reports whether another descriptor has a lock on a byte.
func (l *fileLock) isByteLocked(at int64) bool {
	asked := unix.Flock_t{Type: unix.F_WRLCK, Start: at, Len: 1}
	return unix.FcntlFlock(uintptr(l.fd), unix.F_OFD_GETLK, &asked) == nil && asked.Type != unix.F_UNLCK
}
