package duplex

import (
	"errors"
	"io"
	"net"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// Writer writes to a TCP connection that another goroutine reads. The kernel reports a reset to one
// call only: if that is a write, the next read finds the same as after a regular close.
type Writer struct {
	conn *net.TCPConn
	raw  syscall.RawConn

	writing sync.Mutex
	broken  error // the reset or timeout that a write was told of
}

// NewWriter returns a writer through which all writes to a connection must go.
func NewWriter(conn *net.TCPConn) *Writer {
	raw, _ := conn.SyscallConn() // it fails only without a descriptor
	return &Writer{conn: conn, raw: raw}
}

// End is due when a read has found the connection's end. It returns io.EOF only for a regular close.
// No write blocks on a connection that was reset, so End can wait for one that is under way.
func (w *Writer) End() error {
	if !w.IsGone() {
		return io.EOF
	}
	w.writing.Lock()
	defer w.writing.Unlock()
	if w.broken != nil {
		return w.broken
	}
	return io.EOF
}

// IsGone reports whether the connection can carry nothing any more, in either direction.
func (w *Writer) IsGone() bool {
	isGone := true
	_ = w.raw.Control(func(fd uintptr) { // it fails for a closed connection
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		isGone = err == nil && info.State == unix.BPF_TCP_CLOSE
	})
	return isGone
}

func (w *Writer) Write(p []byte) (int, error) {
	w.writing.Lock()
	defer w.writing.Unlock()
	n, err := w.conn.Write(p)
	if err != nil && !errors.Is(err, unix.EPIPE) { // EPIPE follows a regular close
		w.broken = err
	}
	return n, err
}
