package duplex

import (
	"errors"
	"io"
	"net"
	"sync"

	"golang.org/x/sys/unix"
)

// Side is the caller's or the program's connection.
type Side interface {
	// Next returns the bytes that have come, which are valid until its next call. Its error is io.EOF only
	// after a regular close.
	Next() ([]byte, error)
	io.Writer
	CloseWrite() error
	// Close is a reset, unless CloseWrite came before.
	Close() error
	// Undelivered counts the written bytes that the peer has not acknowledged; zero if that is not known.
	Undelivered() int
}

const bufferBytes = 128 << 10

var buffers = sync.Pool{New: func() any { return new([bufferBytes]byte) }}

// Socket is a Side over TCP. It has a buffer only while it has bytes, since most connections are idle.
type Socket struct {
	*Writer
	early    []byte
	hadEarly bool // never changes

	// Only Next touches these.
	buffer   *[bufferBytes]byte
	filled   int
	readErr  error
	readFunc func(fd uintptr) bool // tryRead, allocated once
}

// NewSocket takes over a connection, from which early was read already. From now on the death of this
// process resets it, too.
func NewSocket(conn *net.TCPConn, early []byte) *Socket {
	s := &Socket{Writer: NewWriter(conn), early: early, hadEarly: len(early) > 0}
	s.readFunc = s.tryRead
	_ = conn.SetLinger(0) // the first read finds a connection that is gone
	return s
}

// Next implements [Side].
func (s *Socket) Next() ([]byte, error) {
	if early := s.early; len(early) > 0 {
		s.early = nil
		return early, nil
	}
	err := s.raw.Read(s.readFunc)
	switch {
	case err != nil:
		return nil, err
	case s.readErr != nil:
		return nil, s.readErr
	case s.filled == 0:
		return nil, s.End()
	}
	return s.buffer[:s.filled], nil
}

// tryRead reports whether it has a result. Without bytes, it gives the buffer back.
func (s *Socket) tryRead(fd uintptr) bool {
	if s.buffer == nil {
		s.buffer = buffers.Get().(*[bufferBytes]byte)
	}
	s.readErr = unix.EINTR
	for s.readErr == unix.EINTR {
		s.filled, s.readErr = unix.Read(int(fd), s.buffer[:])
	}
	if s.filled <= 0 {
		buffers.Put(s.buffer)
		s.buffer = nil
	}
	return s.readErr != unix.EAGAIN
}

// HasLeftSilently reports whether the peer has closed the connection without sending a byte, as a test of the
// port does. It knows nothing of the bytes that Next has returned.
func (s *Socket) HasLeftSilently() bool {
	hasLeft := true
	_ = s.raw.Control(func(fd uintptr) { // it fails for a closed connection
		n, _, err := unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_PEEK|unix.MSG_DONTWAIT)
		hasLeft = n <= 0 && err != unix.EAGAIN
	})
	return hasLeft && !s.hadEarly
}

// CloseWrite implements [Side].
func (s *Socket) CloseWrite() error { return errors.Join(s.conn.SetLinger(-1), s.conn.CloseWrite()) }

// Close implements [Side].
func (s *Socket) Close() error { return s.conn.Close() }

// Undelivered implements [Side].
func (s *Socket) Undelivered() (bytes int) {
	if !s.IsGone() {
		_ = s.raw.Control(func(fd uintptr) { bytes, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) })
	}
	return bytes
}

// HalfCloser is a connection that is no TCP socket.
type HalfCloser interface {
	io.ReadWriteCloser
	CloseWrite() error
}

// Wrap makes a Side of a connection that can't pass on a reset, such as an encrypted path.
func Wrap(conn HalfCloser) Side { return wrapped{conn, NewReader(conn)} }

type wrapped struct {
	HalfCloser
	*Reader
}

func (wrapped) Undelivered() int { return 0 }

// Reader gives any reader the Next of a [Side].
type Reader struct {
	from   io.Reader
	buffer [16 << 10]byte // the size of a TLS record
	err    error          // that came together with the last bytes
}

// NewReader returns a reader that reads only during Next.
func NewReader(from io.Reader) *Reader { return &Reader{from: from} }

// Next is that of a [Side].
func (r *Reader) Next() ([]byte, error) {
	for r.err == nil {
		var n int
		n, r.err = r.from.Read(r.buffer[:])
		if n > 0 {
			return r.buffer[:n], nil
		}
	}
	return nil, r.err
}
