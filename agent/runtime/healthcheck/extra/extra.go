package extra

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// Result is how an extra check went. It has no effect on the container or on its health.
type Result struct {
	Failure string // empty: the check has passed
	// GracePeriod and Retries are how long, and how often, the unit's settings let checks fail from now on.
	GracePeriod time.Duration
	Retries     int
}

func (r *Result) format(c *kvfile.Codec) {
	kvfile.Text(c, "failure", &r.Failure)
	kvfile.Int(c, "patience", &r.GracePeriod)
	kvfile.Int(c, "retries", &r.Retries)
}

const (
	messageMax  = 4096
	socketFlags = unix.SOCK_CLOEXEC | unix.SOCK_NONBLOCK
)

// Ask has the check of a unit's container run, and waits for the result.
func Ask(ctx context.Context, socket, unit string) (r Result, err error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_SEQPACKET|socketFlags, 0)
	if err != nil {
		return r, err
	}
	conn, closeConn := openUntil(ctx, fd, socket)
	defer closeConn()
	if err := connect(conn, socket); err != nil {
		return r, fmt.Errorf("connect to %s: %w", socket, err)
	}
	if _, err := conn.WriteString(unit); err != nil {
		return r, err
	}
	answer, err := receive(conn)
	if err != nil {
		return r, err
	}
	err = kvfile.Decode(answer, r.format)
	return r, err
}

func connect(conn *os.File, socket string) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	closed := raw.Control(func(fd uintptr) { err = unix.Connect(int(fd), &unix.SockaddrUnix{Name: socket}) })
	return errors.Join(closed, err)
}

// Serve answers requests until ctx ends, or there is an error. Only the caller's user can send them.
func Serve(ctx context.Context, socket string, check func(unit string) Result) error {
	fd, err := listen(socket)
	if err != nil {
		return fmt.Errorf("listen at %s: %w", socket, err)
	}
	listener, closeListener := openUntil(ctx, fd, socket)
	defer closeListener()
	for {
		accepted, err := accept(listener)
		if err != nil {
			return err
		}
		go func() {
			conn, closeConn := openUntil(ctx, accepted, socket)
			defer closeConn()
			if unit, err := receive(conn); err == nil {
				r := check(string(unit))
				_, _ = conn.Write(kvfile.Encode(r.format)) // the watch may be over
			}
		}()
	}
}

func listen(socket string) (int, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_SEQPACKET|socketFlags, 0)
	if err != nil {
		return 0, err
	}
	_ = os.Remove(socket) // the last process's; if it stays, Bind says so
	err = unix.Bind(fd, &unix.SockaddrUnix{Name: socket})
	if err == nil {
		err = os.Chmod(socket, 0o600)
	}
	if err == nil {
		err = unix.Listen(fd, unix.SOMAXCONN)
	}
	if err != nil {
		unix.Close(fd)
	}
	return fd, err
}

func accept(listener *os.File) (conn int, err error) {
	raw, err := listener.SyscallConn()
	if err != nil {
		return 0, err
	}
	closed := raw.Read(func(fd uintptr) bool {
		conn, _, err = unix.Accept4(int(fd), socketFlags)
		return !errors.Is(err, unix.EAGAIN)
	})
	return conn, errors.Join(closed, err)
}

// openUntil returns a file that is closed when ctx ends, or by the caller.
func openUntil(ctx context.Context, fd int, name string) (f *os.File, closeNow func()) {
	f = os.NewFile(uintptr(fd), name)
	stop := context.AfterFunc(ctx, func() { f.Close() })
	return f, func() {
		stop()
		f.Close()
	}
}

func receive(conn *os.File) ([]byte, error) {
	message := make([]byte, messageMax)
	n, err := conn.Read(message)
	return message[:n], err
}
