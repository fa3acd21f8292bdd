package holder

import (
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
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
