package clients

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	connectionsMax    = 32768
	tcpConnectionsMax = 16384
	// clientMax applies only while half of all connections are in use, since many people may share
	// an address.
	clientMax = 256
	// quietTime is how long a connection must be unused before it is closed. A client that comes
	// back sooner is told to close, with its answer.
	quietTime = time.Second
	// extensionsMax is how many more quiet times the server gets. It may be waiting for a client that
	// has vanished.
	extensionsMax = 5
	// The rest of an upload is discarded for lingerTime, unless it pauses for lingerSilence.
	lingerTime, lingerSilence = 30 * time.Second, 3 * time.Second
)

// Set has the open connections.
type Set struct {
	isProxy          func(netip.Addr) bool
	limit, perClient int
	refused          atomic.Uint64

	mu       sync.Mutex
	conns    map[*Conn]struct{}
	byClient map[netip.Prefix]int
	ending   map[netip.Addr]int // calls of End, by their address
}

// NewSet returns an empty set. A proxy speaks for many clients, so only the total limits it.
func NewSet(isProxy func(netip.Addr) bool) *Set {
	return &Set{
		isProxy: isProxy, limit: connectionsMax, perClient: clientMax,
		conns: map[*Conn]struct{}{}, byClient: map[netip.Prefix]int{}, ending: map[netip.Addr]int{},
	}
}

// NewTCPSet is NewSet for the connections of TCP routes.
func NewTCPSet(isProxy func(netip.Addr) bool) *Set {
	s := NewSet(isProxy)
	s.limit = tcpConnectionsMax
	return s
}

// Len counts the open connections.
func (s *Set) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

// Refused counts the connections that were closed because of a limit.
func (s *Set) Refused() uint64 { return s.refused.Load() }

// Listen returns a listener that adds the connections of a TCP listener to the set.
func (s *Set) Listen(l net.Listener) net.Listener { return listener{l, s} }

type listener struct {
	net.Listener
	set *Set
}

func (l listener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if c := l.set.Add(conn.(*net.TCPConn)); c != nil {
			return c, nil
		}
	}
}

// Add takes a new connection into the set. If a limit forbids that, it closes the connection, and returns nil.
func (s *Set) Add(conn *net.TCPConn) *Conn {
	if c := newConn(conn, s); s.add(c) {
		return c
	}
	s.refused.Add(1)
	conn.Close()
	return nil
}

// networkOf returns the addresses that count as one client.
func networkOf(addr netip.Addr) netip.Prefix {
	network, _ := addr.Prefix(min(addr.BitLen(), 64))
	return network
}

func (s *Set) add(c *Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	client := networkOf(c.Peer)
	if len(s.conns) >= s.limit || len(s.conns) >= s.limit/2 && s.byClient[client] >= s.perClient && !s.isProxy(c.Peer) {
		return false
	}
	s.conns[c] = struct{}{}
	s.byClient[client]++
	c.ending.Store(s.ending[c.local]+s.ending[Everywhere] > 0)
	return true
}

func (s *Set) remove(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
	client := networkOf(c.Peer)
	if s.byClient[client]--; s.byClient[client] == 0 {
		delete(s.byClient, client)
	}
}

// Everywhere stands for all addresses of the machine.
var Everywhere netip.Addr

// Streams says what [Set.End] does with WebSockets and event streams.
type Streams bool

// The choices.
const (
	AwaitStreams Streams = true
	CutStreams   Streams = false // after the requests of all connections
)

// End ends the connections to a local address, each after its requests. It returns when they are
// gone, or when ctx ends. New connections get one answer each, until shortly after that.
func (s *Set) End(ctx context.Context, local netip.Addr, streams Streams) {
	s.countEnding(local, 1)
	defer func() { time.AfterFunc(2*quietTime, func() { s.countEnding(local, -1) }) }()
	open := s.to(local)
	for _, c := range open {
		c.beginEnding()
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for ctx.Err() == nil {
		open = slices.DeleteFunc(open, func(c *Conn) bool { return c.closeIfQuiet() || streams == CutStreams && c.onlyStreams() })
		if len(open) == 0 {
			break
		}
		<-tick.C
	}
	for _, c := range s.to(local) {
		if c.onlyStreams() {
			c.Close()
		}
	}
}

func (s *Set) countEnding(local netip.Addr, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ending[local] += n; s.ending[local] == 0 {
		delete(s.ending, local)
	}
}

func (s *Set) to(local netip.Addr) (conns []*Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		if local == Everywhere || c.local == local {
			conns = append(conns, c)
		}
	}
	return conns
}
