package proxy

import (
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"

	"github.com/clusterd/clusterd/agent/ingress/duplex"
	"github.com/clusterd/clusterd/agent/service/backends/channel"
	"golang.org/x/sys/unix"
)

// link is a connection to an instance. It can tell that a request did not arrive because the
// instance had just closed the connection.
//
// A FIN acknowledges all that its sender has received. So bytes that are not acknowledged when the
// FIN is here came after the instance's close, and were never read. A reset proves nothing.
type link struct {
	net.Conn
	tcp halfCloser
	// acknowledged counts the bytes that the instance's machine has acknowledged.
	acknowledged func() (bytes uint64, ok bool)
	handshake    uint64       // what the kernel counts as acknowledged before any data
	inUse        sync.RWMutex // shared by calls of Read and Write
	written      atomic.Uint64
	finAt        atomic.Pointer[uint64] // the acknowledged bytes when the instance had closed
	wasReset     atomic.Bool

	// readsFirst holds a write's error back until the link is closed, which a transport does when it
	// has read all. An instance may answer an upload early and close, and the error would hide the
	// answer. It is not for HTTP/2, whose reader waits for the writer.
	readsFirst bool
	closed     chan struct{}
	closing    sync.Once
}

type halfCloser interface {
	net.Conn
	CloseWrite() error
}

func newEncryptedLink(conn *channel.Conn) *link {
	return &link{Conn: conn, tcp: conn, acknowledged: conn.Acknowledged, closed: make(chan struct{})}
}

func newLink(conn *net.TCPConn) *link {
	l := &link{Conn: conn, tcp: conn, closed: make(chan struct{})}
	l.acknowledged = func() (uint64, bool) { return acknowledgedOn(conn) }
	l.handshake, _ = l.acknowledged()
	return l
}

func (l *link) Read(p []byte) (int, error) {
	l.inUse.RLock()
	defer l.inUse.RUnlock()
	n, err := l.tcp.Read(p)
	l.note(err)
	return n, err
}

func (l *link) Write(p []byte) (int, error) {
	l.inUse.RLock()
	defer l.inUse.RUnlock()
	l.written.Add(uint64(len(p))) // first: the answer may free the link for the next request
	n, err := l.tcp.Write(p)
	l.written.Add(-uint64(len(p) - n))
	if l.note(err); err != nil && l.readsFirst {
		<-l.closed
	}
	return n, err
}

func (l *link) Close() error {
	err := l.tcp.Close()
	l.closing.Do(func() { close(l.closed) })
	return err
}

// CloseWrite passes on a half-close after a change of protocol.
func (l *link) CloseWrite() error { return l.tcp.CloseWrite() }

// asSide is for a TCP route, which doesn't use the link itself afterwards.
func (l *link) asSide() duplex.Side {
	if direct, isDirect := l.tcp.(*net.TCPConn); isDirect {
		return duplex.NewSocket(direct, nil)
	}
	return duplex.Wrap(l.tcp)
}

// note records how the connection ended. The kernel reports a reset or a timeout to one call only,
// and later calls see the same errors as after a FIN.
func (l *link) note(err error) {
	switch {
	case err == nil, errors.Is(err, net.ErrClosed):
	case err == io.EOF, errors.Is(err, unix.EPIPE):
		if acked, ok := l.acknowledged(); ok {
			l.finAt.Store(new(acked - l.handshake))
		}
	default:
		l.wasReset.Store(true)
	}
}

func acknowledgedOn(conn *net.TCPConn) (bytes uint64, ok bool) {
	if raw, err := conn.SyscallConn(); err == nil {
		raw.Control(func(fd uintptr) {
			if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
				bytes, ok = info.Bytes_acked, info.Bytes_acked > 0
			}
		})
	}
	return bytes, ok
}

// abandon closes the link, and reports whether the instance has certainly read nothing beyond offset.
func (l *link) abandon(offset uint64) bool {
	l.Close()
	l.inUse.Lock()
	defer l.inUse.Unlock()
	fin := l.finAt.Load()
	return l.written.Load() == offset || fin != nil && *fin <= offset && !l.wasReset.Load()
}
