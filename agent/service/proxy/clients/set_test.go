package clients

import (
	"net"
	"net/netip"
	"testing"
)

func TestOneClientCannotTakeAllConnections(t *testing.T) {
	s := NewSet(func(addr netip.Addr) bool { return addr == netip.MustParseAddr("127.0.0.9") })
	s.limit, s.perClient = 8, 1
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	accepted := make(chan net.Conn)
	go func() {
		for limited := s.Listen(l); ; {
			conn, err := limited.Accept()
			if err != nil {
				return
			}
			conn.Write([]byte("+"))
			accepted <- conn
		}
	}()
	var open []net.Conn
	connect := func(clients ...byte) (got string) {
		for _, client := range clients {
			conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IP{127, 0, 0, client}}}).Dial("tcp", l.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			answer := []byte("-")
			if n, _ := conn.Read(answer); n > 0 {
				open = append(open, <-accepted)
			}
			conn.Close()
			got += string(answer)
		}
		return got
	}
	if got, want := connect(2, 2, 2, 2, 2, 3, 3, 9, 9, 9, 9, 4), "++++-+-+++--"; got != want || s.Refused() != 4 {
		t.Errorf("got %s with %d refused, want %s", got, s.Refused(), want)
	}
	for _, conn := range open {
		conn.Close()
	}
	if s.Len() != 0 || len(s.byClient) != 0 {
		t.Errorf("closed connections are still counted: %v", s.byClient)
	}
}
