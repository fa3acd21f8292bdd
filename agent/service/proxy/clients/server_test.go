package clients

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"
)

// serve starts an HTTPS server for one protocol, whose connections are in s.
func serve(t *testing.T, s *Set, http2 bool, h http.HandlerFunc) *httptest.Server {
	server := httptest.NewUnstartedServer(h)
	server.Listener, server.EnableHTTP2 = s.Listen(server.Listener), http2
	server.Config.ConnContext, server.Config.ConnState = Context, State
	server.Config.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){
		"h2": func(_ *http.Server, conn *tls.Conn, _ http.Handler) {
			ServeHTTP2(&http.Server{Handler: h, ConnContext: Context, ConnState: State}, conn)
		},
	}
	server.StartTLS()
	t.Cleanup(server.Close)
	return server
}

// net/http has a request before Begin, and sends the end of its answer after End. It reads from the
// client meanwhile, and on an overloaded machine both can take seconds.
//
//test:slow it waits until a new connection counts as unused
func TestEndAwaitsARequestThatOnlyTheServerHas(t *testing.T) {
	for protocol, http2 := range map[string]bool{"HTTP/1.1": false, "HTTP/2.0": true} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			s := NewSet(func(netip.Addr) bool { return false })
			server := serve(t, s, http2, func(w http.ResponseWriter, r *http.Request) {
				ctx, cancel := context.WithTimeout(t.Context(), 3*quietTime)
				defer cancel()
				s.End(ctx, Everywhere, CutStreams)
				io.WriteString(w, r.Proto)
			})
			answer, err := server.Client().Post(server.URL, "", nil)
			if err != nil {
				t.Fatal(err)
			}
			defer answer.Body.Close()
			if body, err := io.ReadAll(answer.Body); string(body) != protocol {
				t.Errorf("the answer is %q, %v", body, err)
			}
			endsAll(t, s)
		})
	}
}

//test:slow it waits until a new connection counts as unused
func TestEndClosesHTTP2WithoutARequest(t *testing.T) {
	t.Parallel()
	s := NewSet(func(netip.Addr) bool { return false })
	server := serve(t, s, true, nil)
	client, err := server.Client().Transport.(*http.Transport).NewClientConn(t.Context(), "https", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	endsAll(t, s)
}

// The server itself may wait for a client that has vanished, without a handler.
//
//test:slow it waits until the server's time is over
func TestEndGivesUpOnTheServer(t *testing.T) {
	for protocol, http2 := range map[string]bool{"HTTP/1.1": false, "HTTP/2.0": true} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			s, arrived := NewSet(func(netip.Addr) bool { return false }), make(chan struct{})
			server := serve(t, s, http2, func(http.ResponseWriter, *http.Request) {
				close(arrived)
				<-t.Context().Done()
			})
			go server.Client().Post(server.URL, "", nil)
			<-arrived
			endsAll(t, s)
		})
	}
}

func endsAll(t *testing.T, s *Set) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if s.End(ctx, Everywhere, CutStreams); s.Len() > 0 {
		t.Error("an unused connection stays open")
	}
}
