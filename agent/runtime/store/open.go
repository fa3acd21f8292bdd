package store

import (
	"strings"

	"golang.org/x/sys/unix"
)

// openAttempts bounds how often OpenIn asks again.
const openAttempts = 1000

// OpenIn opens a path below a container's root as the container sees it: no link in it
// leads out, and none of /proc's is followed.
//
// Red Hat's /var/run is a link to ../run. For such a path with ".." the kernel answers
// EAGAIN when anything on the machine was renamed or mounted meanwhile, which is always
// the case where many containers start.
func OpenIn(root int, file string, flags uint64) (fd int, err error) {
	return openResolved(root, file, flags, unix.RESOLVE_IN_ROOT)
}

func openResolved(root int, file string, flags, resolve uint64) (fd int, err error) {
	how := &unix.OpenHow{Flags: flags | unix.O_CLOEXEC, Resolve: resolve | unix.RESOLVE_NO_MAGICLINKS}
	for range openAttempts {
		fd, err = unix.Openat2(root, strings.TrimPrefix(file, "/"), how)
		if err != unix.EAGAIN && err != unix.EINTR {
			break
		}
	}
	return fd, err
}
