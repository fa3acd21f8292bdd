package runtime

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// pipeWatch watches the readers of a caller's pipe that the container writes to
// directly. In `nsrun run … | head` a program should end when it prints more than head
// reads, and the kernel does that with SIGPIPE. But it spares the first process of a
// container, which could go on printing for ever. So when all readers have left we
// read the pipe, and any further output makes us end the container.
type pipeWatch struct {
	pipe int // standard output or error
	left int // our reading end, once there is no other; else -1
	over bool
}

// watchPipe returns nil unless fd is a pipe that we can watch.
func watchPipe(fd int) *pipeWatch {
	var st unix.Stat_t
	if unix.Fstat(fd, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFIFO {
		return nil
	}
	return &pipeWatch{pipe: fd, left: -1}
}

func (a *pipeWatch) poll() unix.PollFd {
	switch {
	case a.over:
		return unix.PollFd{Fd: -1}
	case a.left >= 0:
		return unix.PollFd{Fd: int32(a.left), Events: unix.POLLIN}
	}
	return unix.PollFd{Fd: int32(a.pipe)} // for POLLERR, which means no reader
}

// handlePoll handles what a poll has found, and says whether something was printed that
// nobody will read.
func (a *pipeWatch) handlePoll(found int16) bool {
	if found == 0 || a.over {
		return false
	}
	if a.left >= 0 {
		a.over = true
		return found&unix.POLLIN != 0
	}
	left, err := unix.Open(fmt.Sprintf("/proc/self/fd/%d", a.pipe), unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		a.over = true
		return false
	}
	a.left = left
	// What is in there was printed before the last reader left.
	if n, err := unix.IoctlGetInt(left, unix.TIOCINQ); err == nil && n > 0 {
		unix.Read(left, make([]byte, n))
	}
	return false
}

// unread says whether something was printed that nobody reads. A terminal that is gone
// doesn't count: programs outlive it.
func (c *channels) unread() bool {
	if c == nil {
		return false
	}
	for _, one := range c.list {
		if one.err != nil && !errors.Is(one.err, unix.EIO) {
			return true
		}
	}
	return c.nobody
}

// nobodyReads says whether a write error means that nobody reads. A socket that is closed
// with unread data resets a write that is under way.
func nobodyReads(err error) bool {
	return errors.Is(err, unix.EPIPE) || errors.Is(err, unix.ECONNRESET)
}
