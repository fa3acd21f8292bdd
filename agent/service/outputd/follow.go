package outputd

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// follow brings a pipe's data to a file, until it ends. The disk may be slow, or hang for hours
// if it is a server's: that must block this program only. So each file has a goroutine of its
// own, which takes a thread while it writes, and none while it waits for the program.
func (r *Reader) follow(s *stream) {
	defer r.end(s)
	pipe, err := unix.FcntlInt(uintptr(s.pipe), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		fmt.Fprintf(r.log, "read %s: %v\n", s.Name, err)
		return
	}
	f := os.NewFile(uintptr(pipe), s.Name)
	defer f.Close()
	conn, err := f.SyscallConn()
	if err == nil {
		s.page.recoverWrite(s.sink)
		err = conn.Read(func(uintptr) bool { return r.copy(s) })
	}
	if err != nil {
		fmt.Fprintf(r.log, "read %s: %v\n", s.Name, err)
	}
}

// copy writes all there is, and says whether that was the last. In a file half a line
// is as good as a whole one. What doesn't fit on a full disk is left out.
func (r *Reader) copy(s *stream) (over bool) {
	r.writing.Add(1)
	defer r.writing.Add(-1)
	for {
		for data := s.page.next(true); len(data) > 0; data = s.page.next(true) {
			err := s.page.write(s.sink, data)
			switch {
			case err == nil:
				s.failed = false
				s.moves.Add(1)
			case full(err): // a terminal or a named pipe that somebody made non-blocking
				unix.Poll([]unix.PollFd{{Fd: int32(s.sink), Events: unix.POLLOUT}}, -1)
			default:
				r.warnOnce(s, err)
				s.page.skip(data)
			}
		}
		if ended, err := s.page.fill(s.pipe); ended || err != nil {
			return ended || !full(err)
		}
	}
}

// kind is what a descriptor stands for.
type kind int

const (
	aFile kind = iota // one with a name
	aPipe
	aSocket
	aProcess
	inMemory
)

// kindOf goes by what the kernel calls a descriptor. Asking the file itself may block
// as long as its disk hangs.
func kindOf(fd int) kind {
	name, err := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", fd))
	switch {
	case err != nil:
		return aFile
	case strings.HasPrefix(name, "pipe:"):
		return aPipe
	case strings.HasPrefix(name, "socket:"):
		return aSocket
	case strings.HasPrefix(name, "/memfd:"):
		return inMemory
	case !strings.HasPrefix(name, "/") && strings.Contains(name, "pidfd"):
		return aProcess
	}
	return aFile
}
