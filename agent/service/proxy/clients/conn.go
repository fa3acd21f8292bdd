package clients

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Conn is a client's connection.
type Conn struct {
	*net.TCPConn
	Peer   netip.Addr
	local  netip.Addr
	set    *Set
	ending atomic.Bool
	linger atomic.Bool
	once   sync.Once
	closed chan struct{}

	fromProxy bool      // Peer was a trusted proxy when it connected
	preamble  *preamble // set by the first Read, if fromProxy

	containerNetworks func() ([]netip.Prefix, error)

	mu                sync.Mutex
	requests, streams int
	isActive          bool      // the server has a request
	quietAt           time.Time // when it may be closed, if it is unused until then
	extensions        int       // of quietAt, for the sake of the server
	readingSince      time.Time // zero unless a read waits for the client
	readBytes         uint64    // that Read has returned
	goAway            func()    // nil unless it has HTTP/2
}

func addressOf(a net.Addr) netip.Addr {
	tcp, _ := a.(*net.TCPAddr)
	return tcp.AddrPort().Addr().Unmap().WithZone("")
}

func newConn(conn *net.TCPConn, set *Set) *Conn {
	peer := addressOf(conn.RemoteAddr())
	return &Conn{
		TCPConn: conn, Peer: peer, fromProxy: set.isProxy(peer), local: addressOf(conn.LocalAddr()), set: set, closed: make(chan struct{}),
		quietAt: time.Now().Add(2 * quietTime), // it has a handshake to make, and clients don't retry on a new connection

		containerNetworks: sync.OnceValues(readContainerNetworks),
	}
}

// Local is the address that the client has called.
func (c *Conn) Local() netip.Addr { return c.local }

type connKey struct{}

// Context is the ConnContext of a server whose listener comes from [Set.Listen].
func Context(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, unwrap(conn))
}

// State is the ConnState of such a server, which has a request before [Conn.Begin], and sends the
// end of its answer after [Conn.End].
func State(conn net.Conn, state http.ConnState) {
	c := unwrap(conn)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isActive = state == http.StateActive
}

func unwrap(conn net.Conn) *Conn {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	return conn.(*Conn)
}

// Of returns the connection of a request's context.
func Of(ctx context.Context) *Conn { return ctx.Value(connKey{}).(*Conn) }

func (c *Conn) readSocket(p []byte) (int, error) {
	c.setReading(time.Now(), 0)
	n, err := c.TCPConn.Read(p)
	c.setReading(time.Time{}, n)
	return n, err
}

func (c *Conn) setReading(since time.Time, readBytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.readingSince = since
	c.readBytes += uint64(readBytes)
}

// Close closes the connection, and takes it out of its set.
func (c *Conn) Close() error {
	if c.linger.Swap(false) {
		go c.discardAndClose()
		return nil
	}
	err := c.TCPConn.Close()
	c.once.Do(func() {
		c.set.remove(c)
		close(c.closed)
	})
	return err
}

func (c *Conn) discardAndClose() {
	defer c.Close()
	err := c.CloseWrite()
	buffer := make([]byte, 16<<10)
	for end := time.Now().Add(lingerTime); err == nil && time.Now().Before(end); {
		c.SetReadDeadline(time.Now().Add(lingerSilence))
		_, err = c.readSocket(buffer)
	}
}

// Linger makes the next Close discard what the client still sends, for a while. Many clients read
// an answer only after their whole upload, and a reset would hide it.
func (c *Conn) Linger() { c.linger.Store(true) }

// Reset closes the connection so that the client reads an error, and not a regular end.
func (c *Conn) Reset() {
	c.linger.Store(false)
	c.SetLinger(0)
	c.Close()
}

// IsEnding says whether an answer should ask the client to close the connection.
func (c *Conn) IsEnding() bool { return c.ending.Load() }

// Begin counts a request, until End.
func (c *Conn) Begin() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests++
}

// BecomeStream says that a request has become a WebSocket or an event stream.
func (c *Conn) BecomeStream() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests--
	c.streams++
}

// End says that a request or a stream is over.
func (c *Conn) End(stream bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.quietAt = time.Now().Add(quietTime); stream {
		c.streams--
	} else {
		c.requests--
	}
}

func (c *Conn) onlyStreams() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.requests == 0 && c.streams > 0
}

// beginEnding leaves time for one more request: a client that is told to close one connection turns
// to its idle ones at once.
func (c *Conn) beginEnding() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.ending.Swap(true) && time.Until(c.quietAt) < quietTime {
		c.quietAt = time.Now().Add(quietTime)
	}
	if c.goAway != nil {
		c.goAway()
	}
}

// hangUp ends a quiet connection, unless its server may still have something to send.
func (c *Conn) hangUp() {
	isHTTP2 := c.goAway != nil
	if isHTTP2 {
		c.goAway() // its server closes it, a second after it has sent the last answer
	}
	if (isHTTP2 || c.isActive) && c.extensions < extensionsMax {
		c.extensions++
		c.quietAt = time.Now().Add(quietTime)
		return
	}
	c.CloseWrite() // Close first waits for the reader, and the client might send a request meanwhile
	c.Close()
}

// closeIfQuiet reports whether the connection is closed now.
func (c *Conn) closeIfQuiet() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.requests+c.streams == 0 && time.Now().After(c.quietAt) && c.clientIsSilent() {
		c.hangUp()
	}
	select {
	case <-c.closed:
		return true
	default:
		return false
	}
}

// clientIsSilent tells an unused connection from one that an overloaded proxy has kept waiting, in
// its handshake or with a request that is not read yet.
func (c *Conn) clientIsSilent() bool {
	if c.readingSince.IsZero() || time.Since(c.readingSince) < quietTime {
		return false
	}
	// The queue is also empty when a read has taken a request, and has not returned yet.
	silent := true
	if raw, err := c.SyscallConn(); err == nil { // a closed connection has nothing to read
		raw.Control(func(fd uintptr) {
			info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
			silent = err != nil || info.Bytes_received <= c.readBytes
		})
	}
	return silent
}

// ServeHTTP2 serves a connection that has negotiated HTTP/2, until it is closed. It needs a server
// of its own, because only a server's shutdown makes net/http send GOAWAY on an idle connection.
func ServeHTTP2(server *http.Server, conn *tls.Conn) {
	c := conn.NetConn().(*Conn)
	server.Serve(&single{conn: conn})
	c.mu.Lock()
	c.goAway = func() {
		over, cancel := context.WithCancel(context.Background())
		cancel()
		server.Shutdown(over)
	}
	c.mu.Unlock()
	<-c.closed
}

// single is a listener with one connection.
type single struct {
	conn     net.Conn
	accepted bool
}

func (s *single) Accept() (net.Conn, error) {
	if s.accepted {
		return nil, net.ErrClosed
	}
	s.accepted = true
	return s.conn, nil
}

func (s *single) Close() error   { return nil }
func (s *single) Addr() net.Addr { return s.conn.LocalAddr() }
