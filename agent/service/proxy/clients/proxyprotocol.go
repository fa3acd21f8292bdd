package clients

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/pires/go-proxyproto"
)

// preamble is the start of a trusted proxy's connection, which may be a header of the PROXY protocol.
// The first Read looks for it, so it has the server's deadline, and doesn't hold up Accept.
type preamble struct {
	rest    []byte // read beyond the header
	err     error
	relayed bool
	source  netip.AddrPort
}

type readFunc func([]byte) (int, error)

func (f readFunc) Read(p []byte) (int, error) { return f(p) }

func readPreamble(read readFunc) *preamble {
	buffered := bufio.NewReaderSize(read, 256)
	header, err := proxyproto.Read(buffered)
	if err != nil && !errors.Is(err, proxyproto.ErrNoProxyProtocol) {
		return &preamble{err: err}
	}
	p := &preamble{relayed: err == nil}
	p.rest, _ = buffered.Peek(buffered.Buffered())
	if p.relayed && header.Command.IsProxy() {
		source, _, _ := header.TCPAddrs()
		p.source = netip.AddrPortFrom(addressOf(source), source.AddrPort().Port())
	}
	return p
}

func (c *Conn) Read(p []byte) (int, error) {
	if !c.fromProxy {
		return c.readSocket(p)
	}
	if c.preamble == nil {
		c.preamble = readPreamble(c.readSocket)
	}
	start := c.preamble
	if len(start.rest) == 0 && start.err == nil {
		return c.readSocket(p)
	}
	n := copy(p, start.rest)
	start.rest = start.rest[n:]
	return n, start.err
}

// Source returns the caller that a trusted proxy has named by the PROXY protocol, and whether it has
// used that protocol. The address is zero if the header has none, as in a health check.
func (c *Conn) Source() (source netip.Addr, relayed bool) {
	if c.preamble == nil {
		return netip.Addr{}, false
	}
	return c.preamble.source.Addr(), c.preamble.relayed
}

// ReadAhead returns what AwaitSource has read beyond the header, for a caller that reads the socket itself.
func (c *Conn) ReadAhead() []byte {
	if c.preamble == nil {
		return nil
	}
	return c.preamble.rest
}

// SourcePort is the port of the caller that Source names, or else that of the peer.
func (c *Conn) SourcePort() uint16 {
	if source, _ := c.Source(); source.IsValid() {
		return c.preamble.source.Port()
	}
	return c.RemoteAddr().(*net.TCPAddr).AddrPort().Port()
}

// AwaitSource looks for a trusted proxy's header before the first Read, for a protocol in which the
// client may not speak first. Silence means that no header comes.
func (c *Conn) AwaitSource(timeout time.Duration) error {
	if !c.fromProxy {
		return nil
	}
	_ = c.SetReadDeadline(time.Now().Add(timeout)) // the read finds a connection that is gone
	defer c.SetReadDeadline(time.Time{})
	c.preamble = readPreamble(func(p []byte) (int, error) {
		n, err := c.readSocket(p)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			err = io.EOF // before a header's signature, that means "none"; within a header, it is an error
		}
		return n, err
	})
	return c.preamble.err
}
