package reader

import (
	"cmp"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/output"
)

// journalStreams is where journald takes programs' output.
const journalStreams = "/run/systemd/journal/stdout"

// openJournal opens a stream as systemd does for a unit.
func openJournal(socket string, l output.Handoff) (int, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, fmt.Errorf("open a socket: %w", err)
	}
	err = unix.Connect(fd, &unix.SockaddrUnix{Name: socket})
	if err == nil {
		const info, prefixed, toSyslog, toKernel, toConsole = 6, 1, 0, 0, 0
		head := fmt.Appendf(nil, "%s\n%s\n%d\n%d\n%d\n%d\n%d\n", cmp.Or(l.Tag, "nsrun"), l.Unit, info, prefixed, toSyslog, toKernel, toConsole)
		_, err = unix.Write(fd, head)
	}
	if err != nil {
		unix.Close(fd)
		return -1, fmt.Errorf("open a stream of the journal's: %w", err)
	}
	return fd, nil
}
