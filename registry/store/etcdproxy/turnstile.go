package etcdproxy

import (
	"errors"
	"net"
	"runtime"
	"time"

	"google.golang.org/grpc/credentials"
)

// turnstile lets only so many handshakes compute at a time, and turns away
// connections that waited too long to begin one. When ten thousand machines come
// at once, as after a restart, those that are through stay, and the others try
// again after a pause of their own. If all ran at once, or all waited in a queue,
// each would be served only after its client had given up.
type turnstile struct {
	credentials.TransportCredentials
	places chan struct{}
	// first is held by the one newcomer that waits for a place. A connection in the
	// middle of a handshake needs a place again each time the client has answered,
	// and goes before all other newcomers.
	first chan struct{}
}

// turnMax is how long a connection waits for its turn. Clients give up after
// three seconds, see etcd.Dial, and a handshake takes some of that.
const turnMax = time.Second

var errTooMany = errors.New("too many machines connect at once")

func newTurnstile(c credentials.TransportCredentials) turnstile {
	return turnstile{c, make(chan struct{}, 2*runtime.GOMAXPROCS(0)), make(chan struct{}, 1)}
}

// ServerHandshake implements credentials.TransportCredentials.
func (t turnstile) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if !t.enter() {
		return nil, nil, errTooMany
	}
	h := &hand{Conn: conn, places: t.places}
	defer func() {
		h.shaken = true
		<-t.places
	}()
	return t.TransportCredentials.ServerHandshake(h)
}

// enter waits for a place, but not for long.
func (t turnstile) enter() bool {
	late := time.NewTimer(turnMax)
	defer late.Stop()
	select {
	case t.first <- struct{}{}:
		defer func() { <-t.first }()
	case <-late.C:
		return false
	}
	select {
	case t.places <- struct{}{}:
		return true
	case <-late.C:
		return false
	}
}

// Clone implements credentials.TransportCredentials.
func (t turnstile) Clone() credentials.TransportCredentials {
	return turnstile{t.TransportCredentials.Clone(), t.places, t.first}
}

// hand is a connection whose handshake is under way. While that waits for the
// client, somebody else has its place: a client that connects and stays silent blocks
// nobody, and is cut off by the connection's time limit.
type hand struct {
	net.Conn
	places chan struct{}
	shaken bool // set before anything but the handshake reads
}

func (h *hand) Read(p []byte) (int, error) {
	if h.shaken {
		return h.Conn.Read(p)
	}
	<-h.places
	defer func() { h.places <- struct{}{} }()
	return h.Conn.Read(p)
}
