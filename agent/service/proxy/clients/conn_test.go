package clients

import (
	"context"
	"io"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

// An overloaded proxy can take seconds over a handshake, or to read a request that has arrived.
//
//test:slow it waits until a new connection counts as unused
func TestEndClosesOnlyConnectionsThatWaitForTheirClient(t *testing.T) {
	s := NewSet(func(netip.Addr) bool { return false })
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	connect := func(request string) net.Conn {
		client, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { client.Close() })
		io.WriteString(client, request)
		conn, err := s.Listen(l).Accept()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	unread, unanswered, unused := connect("?"), connect("?"), connect("")
	unanswered.Read(make([]byte, 1))

	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		defer cancel()
		unused.SetReadDeadline(time.Now().Add(time.Minute))
		unused.Read(make([]byte, 1))
	}()
	s.End(ctx, Everywhere, CutStreams)

	for name, conn := range map[string]net.Conn{"unread": unread, "unanswered": unanswered, "unused": unused} {
		if _, err := io.WriteString(conn, "!"); (err != nil) != (conn == unused) {
			t.Errorf("answer on the %s connection: %v", name, err)
		}
	}
}

func TestARequestThatWasJustReadIsNotSilence(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	conn, err := NewSet(func(netip.Addr) bool { return false }).Listen(l).Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c := conn.(*Conn)

	io.WriteString(client, "1")
	c.Read(make([]byte, 1))
	if c.readingSince = time.Now().Add(-time.Minute); !c.clientIsSilent() {
		t.Error("a client is not silent a minute after its last request")
	}
	io.WriteString(client, "2")
	c.TCPConn.Read(make([]byte, 1)) // the system call has returned, but Read has not
	if c.clientIsSilent() {
		t.Error("a client is silent while its request is being read")
	}
}

// A client that is told to close one connection turns to the idle ones of its pool.
func TestAnIdleConnectionGetsTimeForOneMoreRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &Conn{TCPConn: &net.TCPConn{}, set: NewSet(nil), closed: make(chan struct{}), readingSince: time.Now().Add(-time.Minute)}
		if c.beginEnding(); c.closeIfQuiet() {
			t.Fatal("it is closed at once")
		}
		time.Sleep(quietTime + 1)
		if c.beginEnding(); !c.closeIfQuiet() {
			t.Error("a second End gives it more time")
		}
	})
}
