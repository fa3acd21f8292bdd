package channel

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"
)

// OpenMax bounds the opening of a connection, for which systemd may have to start both services.
const OpenMax = 10 * time.Second

// Conn is the proxy's connection to a program.
type Conn struct {
	net.Conn // to the service on the proxy's machine

	frames *bufio.Reader
	left   int   // of the current Data frame
	ended  error // returned by all further reads
	acked  atomic.Pointer[uint64]
}

// Dial connects to a program through the service at a socket.
func Dial(ctx context.Context, socket string, to Destination) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, OpenMax)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return nil, fmt.Errorf("no encrypted path: %w", err)
	}
	c := &Conn{Conn: conn, frames: bufio.NewReader(conn)}
	keep := context.AfterFunc(ctx, func() { conn.Close() })
	if err = to.Send(conn); err == nil {
		err = c.nextFrame()
	}
	if !keep() {
		err = fmt.Errorf("open an encrypted connection to %s: %w", to.Address, ctx.Err())
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return c, nil
}

// Read returns io.EOF only if the program has closed the connection.
func (c *Conn) Read(p []byte) (int, error) {
	for c.left == 0 && c.ended == nil {
		c.ended = c.nextFrame()
	}
	if c.ended != nil {
		return 0, c.ended
	}
	n, err := c.frames.Read(p[:min(len(p), c.left)])
	c.left -= n
	return n, unexpected(err)
}

// nextFrame reads a frame, except for the payload of a Data frame.
func (c *Conn) nextFrame() error {
	var header [headerBytes]byte
	if _, err := io.ReadFull(c.frames, header[:]); err != nil {
		return unexpected(err)
	}
	kind := Kind(header[0])
	length := int(binary.BigEndian.Uint16(header[1:]))
	if kind == Data {
		c.left = length
		return nil
	}
	payload := make([]byte, length)
	if _, err := io.ReadFull(c.frames, payload); err != nil {
		return unexpected(err)
	}
	switch kind {
	case Open:
		return nil
	case NoAnswer:
		return fmt.Errorf("no encrypted path: %s", payload)
	case End:
		if length == 8 {
			c.acked.Store(new(binary.BigEndian.Uint64(payload)))
		}
		return io.EOF
	}
	return errors.New(string(payload))
}

// unexpected keeps a broken path from passing for the end of an answer.
func unexpected(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// CloseWrite passes a half-close on to the program.
func (c *Conn) CloseWrite() error { return c.Conn.(*net.UnixConn).CloseWrite() }

// Acknowledged returns how many bytes had reached the program's socket when it closed the
// connection; false: it has not, or that is not known.
func (c *Conn) Acknowledged() (bytes uint64, known bool) {
	if acked := c.acked.Load(); acked != nil {
		return *acked, true
	}
	return 0, false
}
