package kernelwatch

import (
	"context"
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// queue is a non-blocking descriptor with events.
type queue struct {
	fd     int
	file   *os.File // owns fd
	buffer []byte
}

func newQueue(fd int, name string) queue {
	return queue{fd, os.NewFile(uintptr(fd), name), make([]byte, 32<<10)}
}

// Close ends the watch.
func (q *queue) Close() { q.file.Close() }

// Fd returns the descriptor, for [Poll] and for socket options. It is valid until Close.
func (q *queue) Fd() int { return q.fd }

// drain passes each read to parse, until the queue is empty.
func (q *queue) drain(parse func([]byte)) (overflowed bool, _ error) {
	for {
		switch n, err := unix.Read(q.fd, q.buffer); err {
		case nil:
			parse(q.buffer[:n])
		case unix.ENOBUFS:
			// Netlink drops all further events, without another error, until its queue is empty.
			// A caller that looked before then would miss changes.
			overflowed = true
		case unix.EAGAIN:
			return overflowed, nil
		case unix.EINTR:
		default:
			return overflowed, os.NewSyscallError("read "+q.file.Name(), err)
		}
	}
}

// await calls done, which must drain the queue, at once and after new events, until it returns true.
func (q *queue) await(ctx context.Context, done func() bool) error {
	raw, err := q.file.SyscallConn()
	if err != nil {
		return err
	}
	for ctx.Err() == nil {
		q.file.SetReadDeadline(time.Time{}) // it fails only after Close, as the read does
		stop := context.AfterFunc(ctx, func() { q.file.SetReadDeadline(time.Now()) })
		err := raw.Read(func(uintptr) bool { return done() })
		stop()
		if !errors.Is(err, os.ErrDeadlineExceeded) { // the context of an earlier call may have set it
			return err
		}
	}
	return ctx.Err()
}

// Poll waits until one of several descriptors is readable, or for timeout unless that is negative.
func Poll(timeout time.Duration, fds ...int) error {
	var polled []unix.PollFd
	for _, fd := range fds {
		polled = append(polled, unix.PollFd{Fd: int32(fd), Events: unix.POLLIN})
	}
	if timeout < 0 {
		timeout = -time.Millisecond
	}
	for {
		if _, err := unix.Poll(polled, int(timeout.Milliseconds())); err != unix.EINTR {
			return os.NewSyscallError("poll", err)
		}
	}
}
