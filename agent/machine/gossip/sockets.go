package gossip

import (
	"bytes"
	"errors"
	"fmt"
	"log"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	packetBytesMax = 64 << 10
	queueBytes     = 2 << 20                // for bursts; the kernel lowers it to its own limit
	errorPause     = 100 * time.Millisecond // an error such as a lack of descriptors lasts a while
)

// sockets are the receiving half of a memberlist.Transport. memberlist's own allocates 64 KiB for
// each packet, which would be most of the garbage of a clusterd at rest.
type sockets struct {
	tcp *net.TCPListener
	udp *net.UDPConn
	log *log.Logger

	packets chan *memberlist.Packet
	streams chan net.Conn
	closed  chan struct{}
	closing sync.Once
	readers sync.WaitGroup
}

// openSockets listens at one port, for TCP and UDP.
func openSockets(ip net.IP, port int, logger *log.Logger) (_ *sockets, err error) {
	s := &sockets{log: logger, packets: make(chan *memberlist.Packet), streams: make(chan net.Conn), closed: make(chan struct{})}
	if s.tcp, err = net.ListenTCP("tcp", &net.TCPAddr{IP: ip, Port: port}); err != nil {
		return nil, err
	}
	if s.udp, err = net.ListenUDP("udp", &net.UDPAddr{IP: ip, Port: s.address().Port}); err != nil {
		return nil, errors.Join(err, s.tcp.Close())
	}
	_ = s.udp.SetReadBuffer(queueBytes) // the default works, too
	buffer := make([]byte, packetBytesMax)
	s.readers.Go(func() { s.repeat(func() error { return s.receive(buffer) }) })
	s.readers.Go(func() { s.repeat(s.accept) })
	return s, nil
}

func (s *sockets) address() *net.TCPAddr { return s.tcp.Addr().(*net.TCPAddr) }

// repeat calls read until its socket is closed.
func (s *sockets) repeat(read func() error) {
	for {
		switch err := read(); {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			s.log.Printf("[ERR] memberlist: %v", err)
			time.Sleep(errorPause)
		}
	}
}

func (s *sockets) receive(buffer []byte) error {
	n, from, err := s.udp.ReadFrom(buffer)
	if err != nil || n == 0 { // memberlist expects at least a byte
		return err
	}
	select {
	case s.packets <- &memberlist.Packet{Buf: bytes.Clone(buffer[:n]), From: from, Timestamp: time.Now()}:
	case <-s.closed:
	}
	return nil
}

func (s *sockets) accept() error {
	conn, err := s.tcp.Accept()
	if err != nil {
		return err
	}
	select {
	case s.streams <- conn:
		return nil
	case <-s.closed:
		return conn.Close()
	}
}

func (s *sockets) PacketCh() <-chan *memberlist.Packet { return s.packets }
func (s *sockets) StreamCh() <-chan net.Conn           { return s.streams }

// FinalAdvertiseAddr returns the address that others call: the announced one, if there is one.
func (s *sockets) FinalAdvertiseAddr(announced string, _ int) (net.IP, int, error) {
	ip := s.address().IP
	if announced != "" {
		ip = net.ParseIP(announced)
	}
	if ip == nil {
		return nil, 0, fmt.Errorf("announce %q: not an IP address", announced)
	}
	if short := ip.To4(); short != nil { // members compare the bytes
		ip = short
	}
	return ip, s.address().Port, nil
}

// Shutdown frees the port. It may be called again.
func (s *sockets) Shutdown() (err error) {
	s.closing.Do(func() {
		close(s.closed)
		err = errors.Join(s.tcp.Close(), s.udp.Close())
	})
	s.readers.Wait()
	return err
}
