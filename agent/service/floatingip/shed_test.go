package floatingip

import (
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"
)

func TestShedWaitsForTheProxyButNotInAFence(t *testing.T) {
	dir := t.TempDir()
	s := Shed{Socket: filepath.Join(dir, "s"), Path: "/shed/", Fenced: filepath.Join(dir, "ended")}
	if err := s.Await(t.Context(), netip.MustParseAddr("192.0.2.1")); err != nil {
		t.Errorf("without a proxy: %v", err)
	}
	listener, err := net.Listen("unix", s.Socket)
	if err != nil {
		t.Fatal(err)
	}
	var answered atomic.Bool
	calls := http.NewServeMux()
	calls.HandleFunc("POST /shed/2001:db8::53", func(http.ResponseWriter, *http.Request) { answered.Store(true) })
	server := &http.Server{Handler: calls}
	go server.Serve(listener)
	defer server.Close()
	if err := s.ask(t.Context(), netip.MustParseAddr("2001:db8::53")); err != nil || !answered.Load() {
		t.Errorf("it returned before the proxy's answer, with %v", err)
	}
	if err := s.Await(t.Context(), netip.MustParseAddr("192.0.2.1")); err == nil {
		t.Error("it took a refusal for success")
	}

	if err := os.WriteFile(s.Fenced, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	calls.HandleFunc("POST /shed/192.0.2.53", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	if why := s.Await(t.Context(), netip.MustParseAddr("192.0.2.53")); why != errFenced {
		t.Errorf("in a fence it returned with %v", why)
	}
}

//test:slow it waits for a proxy that hangs
func TestShedGivesUpOnADeadProxy(t *testing.T) {
	s := Shed{Socket: filepath.Join(t.TempDir(), "s"), Path: "/shed/"}
	listener, err := net.Listen("unix", s.Socket) // as systemd holds it
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	if err := s.Await(t.Context(), netip.MustParseAddr("192.0.2.1")); err == nil || err.Error() != "the proxy did not answer in 5s" {
		t.Errorf("got %v", err)
	}
}

func TestAClosedSocketNeedsItsAddressUntilItsDataHasArrived(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ip := netip.MustParseAddr("127.0.52.4")
	listener, err := net.Listen("tcp", ip.String()+":0")
	must(err)
	defer listener.Close()
	client, err := net.Dial("tcp", listener.Addr().String())
	must(err)
	defer client.Close()
	server, err := listener.Accept()
	must(err)
	must(server.(*net.TCPConn).SetWriteBuffer(200 << 10))
	must(server.SetWriteDeadline(time.Now().Add(500 * time.Millisecond)))
	server.Write(make([]byte, 16<<20)) // until the buffers are full
	must(server.Close())
	if busy, err := hasSocket(ip, isFlushing); !busy {
		t.Fatalf("the data was not seen: %v", err)
	}
	_, err = io.Copy(io.Discard, client)
	must(err)
	must(poll(t.Context(), func() (bool, error) {
		busy, err := hasSocket(ip, isFlushing)
		return !busy, err
	}))
}
