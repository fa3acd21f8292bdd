package gossip

import (
	"context"
	"log"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// transport sends as memberlist's own does, with three differences. It stops waiting for machines
// that don't answer when the gossip ends: three dead ones would otherwise delay the
// end of clusterd by half a minute. It can say good-bye from another address. And it
// sends to machines of the other version of IP, while a cluster changes from one to the other.
type transport struct {
	*sockets
	ended chan struct{}
	six   bool        // it listens at an IPv6 address
	moved atomic.Bool // that address is gone
}

func (t *transport) WriteTo(b []byte, addr string) (time.Time, error) {
	return t.WriteToAddress(b, memberlist.Address{Addr: addr})
}

func (t *transport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	if !t.moved.Load() && strings.HasPrefix(a.Addr, "[") == t.six {
		to, err := net.ResolveUDPAddr("udp", a.Addr)
		if err == nil {
			_, err = t.udp.WriteTo(b, to)
		}
		return time.Now(), err
	}
	// No answer comes back to this socket: a packet itself says where its sender listens.
	conn, err := net.Dial("udp", a.Addr)
	if err != nil {
		return time.Now(), err
	}
	defer conn.Close()
	_, err = conn.Write(b)
	return time.Now(), err
}

// listen takes any free port if port is 0. One that is free for TCP may be taken for
// UDP, so it tries a few times.
func listen(address string, port int, logger *log.Logger) (*transport, error) {
	ip := net.ParseIP(address)
	inner, err := openSockets(ip, port, logger)
	for tries := 1; err != nil && port == 0 && tries < 10; tries++ {
		inner, err = openSockets(ip, port, logger)
	}
	if err != nil {
		return nil, err
	}
	return &transport{sockets: inner, ended: make(chan struct{}), six: strings.Contains(address, ":")}, nil
}

func (t *transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

func (t *transport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	go func() {
		defer cancel()
		select {
		case <-t.ended:
		case <-ctx.Done():
		}
	}()
	return (&net.Dialer{}).DialContext(ctx, "tcp", a.Addr)
}
