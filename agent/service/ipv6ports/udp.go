package ipv6ports

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// silence is how long a UDP caller's session lasts without packets, as with docker.
	silence = 90 * time.Second
	// callersMax bounds the callers that one UDP port remembers, each with a socket:
	// anybody can forge any sender's address.
	callersMax  = 8192
	datagramMax = 65535
)

// sender is a UDP caller and the machine's address that it wrote to, in the
// kernel's format, because answers must come from there.
type sender struct {
	from netip.AddrPort
	to   string
}

func newSender(from netip.AddrPort, about []byte) sender {
	// It holds an address and a link. Answers take whatever link leads there, except
	// for a link-local address.
	address, link := unix.CmsgLen(0), unix.CmsgLen(net.IPv6len)
	if end := unix.CmsgLen(unix.SizeofInet6Pktinfo); len(about) >= end && !net.IP(about[address:link]).IsLinkLocalUnicast() {
		clear(about[link:end])
	}
	return sender{from, string(about)}
}

type callers struct {
	sync.Mutex
	all     map[sender]*net.UDPConn
	buffers sync.Pool // for answers; a caller has none while it waits
}

func (p *proxy) serveUDP(ctx context.Context, d mapping) (shut func(), err error) {
	config := net.ListenConfig{Control: withDestination}
	l, err := config.ListenPacket(ctx, "udp6", d.at.String())
	if err != nil {
		return nil, err
	}
	port := l.(*net.UDPConn)
	known := callers{all: map[sender]*net.UDPConn{}}
	known.buffers.New = func() any { return new([datagramMax]byte) }
	p.served.Go(func() {
		defer func() {
			known.Lock()
			defer known.Unlock()
			for _, container := range known.all {
				container.Close()
			}
		}()
		data, about := make([]byte, datagramMax), make([]byte, 128)
		for {
			n, more, _, from, err := port.ReadMsgUDPAddrPort(data, about)
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err != nil {
				continue // an answer that didn't arrive
			}
			if container := p.container(port, d, newSender(from, about[:more]), &known); container != nil {
				container.SetReadDeadline(time.Now().Add(silence))
				_, _ = container.Write(data[:n]) // it may be lost, like any UDP packet
			}
		}
	})
	return func() { port.Close() }, nil
}

// container returns the connection that a caller's packets take, nil when there
// can be none. A new one brings answers back until both are silent.
func (p *proxy) container(port *net.UDPConn, d mapping, caller sender, known *callers) *net.UDPConn {
	known.Lock()
	defer known.Unlock()
	if c := known.all[caller]; c != nil {
		return c
	}
	if len(known.all) >= callersMax {
		return nil
	}
	c, err := net.DialUDP("udp4", nil, net.UDPAddrFromAddrPort(d.to))
	if err != nil {
		return nil // the packet is lost, and the next one tries again
	}
	answers, err := c.SyscallConn()
	if err != nil {
		c.Close()
		return nil
	}
	known.all[caller] = c
	c.SetReadDeadline(time.Now().Add(silence))
	p.served.Go(func() {
		defer func() {
			known.Lock()
			defer known.Unlock()
			c.Close()
			delete(known.all, caller)
		}()
		bring := func(fd uintptr) (done bool) {
			data := known.buffers.Get().(*[datagramMax]byte)
			defer known.buffers.Put(data)
			n, err := unix.Read(int(fd), data[:])
			if err == nil { // otherwise nobody listens there yet
				_, _, _ = port.WriteMsgUDPAddrPort(data[:n], []byte(caller.to), caller.from) // it may be lost, too
			}
			return !errors.Is(err, unix.EAGAIN)
		}
		for answers.Read(bring) == nil { // neither closed nor silent
			c.SetReadDeadline(time.Now().Add(silence))
		}
	})
	return c
}
