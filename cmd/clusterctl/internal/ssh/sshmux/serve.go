package sshmux

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/yamux"

	"github.com/clusterd/clusterd/registry/api"
)

const (
	offer    = "GET " + api.PathPrefix + "/version HTTP/1.1\r\nHost: clusterd\r\nUpgrade: clusterd-yamux\r\n\r\n"
	accepted = "HTTP/1.1 101 Switching Protocols\r\n\r\n"
)

// muxConfig has no timeouts: on a slow uplink, megabytes may be ahead of a frame. ssh notices a dead peer.
func muxConfig() *yamux.Config {
	c := yamux.DefaultConfig()
	c.EnableKeepAlive, c.StreamOpenTimeout, c.StreamCloseTimeout, c.ConnectionWriteTimeout = false, 0, 0, 24*time.Hour
	c.MaxStreamWindowSize = 2 << 20 // as ssh's own
	c.LogOutput = io.Discard
	return c
}

// IsOffered says whether a [Tunnel] is at the other end. It consumes nothing.
func IsOffered(in *bufio.Reader) bool {
	for i := range len(offer) {
		if begun, err := in.Peek(i + 1); err != nil || begun[i] != offer[i] {
			return false
		}
	}
	return true
}

// duplex joins the two directions of a connection.
type duplex struct {
	io.Reader
	io.Writer
	io.Closer
}

// Serve accepts the offer, and connects each stream with what dial returns, until in ends.
func Serve(in *bufio.Reader, out io.Writer, dial func() (net.Conn, error)) error {
	if _, err := in.Discard(len(offer)); err != nil {
		return err
	}
	if _, err := io.WriteString(out, accepted); err != nil {
		return err
	}
	session, err := yamux.Server(duplex{in, out, io.NopCloser(in)}, muxConfig())
	if err != nil {
		return err
	}
	for {
		stream, err := session.Accept()
		if err != nil {
			return nil // the client has left
		}
		go relay(stream, dial) // not waited for: clusterd may hang, and the process ends with the login
	}
}

// relay begins a stream with a line that is empty, or has the exit code and the message of dial's error.
func relay(stream net.Conn, dial func() (net.Conn, error)) {
	defer stream.Close()
	socket, err := dial()
	if err != nil {
		fmt.Fprintln(stream, api.ExitCode(err), strings.ReplaceAll(err.Error(), "\n", "; "))
		return
	}
	fmt.Fprintln(stream)
	var answers sync.WaitGroup
	answers.Go(func() {
		_, _ = io.Copy(stream, socket) // either side may leave first
		stream.Close()
	})
	_, _ = io.Copy(socket, stream)
	_, _ = io.Copy(io.Discard, stream) // after clusterd has left, so that the client is not stuck in a write
	socket.Close()
	answers.Wait()
}
