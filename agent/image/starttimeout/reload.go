package starttimeout

import (
	"bytes"
	"os"

	"golang.org/x/sys/unix"
)

// onReload calls do while systemd reads its units again, until stop is called.
//
// After that systemd measures a start's timeout from the beginning of the start again,
// and would at once end a start that was given extra time. It empties its generators'
// directories first, which are next to its socket. A message sent then waits in that
// socket, and systemd reads it before it looks at the time.
func onReload(dir string, do func()) (stop func()) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return func() {}
	}
	events := os.NewFile(uintptr(fd), "inotify")
	if _, err := unix.InotifyAddWatch(fd, dir, unix.IN_CREATE|unix.IN_DELETE|unix.IN_ONLYDIR); err != nil {
		events.Close()
		return func() {}
	}
	go func() {
		for buf := make([]byte, 4096); ; {
			n, err := events.Read(buf)
			if err != nil {
				return
			}
			if bytes.Contains(buf[:n], []byte("generator")) {
				do()
			}
		}
	}()
	return func() { events.Close() }
}
