package proxy

import (
	"bytes"
	"context"
	"crypto/tls"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/netip"

	"github.com/clusterd/clusterd/agent/service/proxy/clients"
)

// Serve accepts connections until the TCP listener is closed. They outlast it; see [Proxy.Retire].
// With config it serves HTTPS, and config must offer the protocols h2 and http/1.1.
func (p *Proxy) Serve(listener net.Listener, config *tls.Config) error {
	errorLog := log.New(serverLog{p.Log}, "", 0)
	newServer := func() *http.Server {
		return &http.Server{
			Handler: p, ConnContext: clients.Context, ConnState: clients.State, ErrorLog: errorLog,
			MaxHeaderBytes: headerBytesMax, ReadHeaderTimeout: p.limits.header, IdleTimeout: p.limits.idle,
			HTTP2: &http.HTTP2Config{
				MaxConcurrentStreams: streamsMax, WriteByteTimeout: p.limits.pause,
				MaxReceiveBufferPerStream: uploadWindow, MaxReceiveBufferPerConnection: connectionWindow,
			},
		}
	}
	server := newServer()
	// This is for bodies that net/http reads itself, as that of OPTIONS *. The handler sets its own.
	server.ReadTimeout = p.limits.header + p.limits.stall
	server.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){
		"h2": func(_ *http.Server, conn *tls.Conn, _ http.Handler) { clients.ServeHTTP2(newServer(), conn) },
	}
	if listener = p.clients.Listen(listener); config != nil {
		listener = tls.NewListener(listener, config)
	}
	return server.Serve(listener)
}

// Retire is for a proxy that has a successor. It ends each connection after its requests and
// streams, and returns when all are gone or ctx ends. The listeners must be closed.
func (p *Proxy) Retire(ctx context.Context) {
	p.isRetired.Store(true)
	p.endClients(ctx, clients.Everywhere, clients.AwaitStreams)
}

// Stop is Retire for a proxy that its successor waits for: it doesn't wait for streams.
func (p *Proxy) Stop(ctx context.Context) { p.endClients(ctx, clients.Everywhere, clients.CutStreams) }

// endClients is [clients.Set.End] for all routes. The connections of TCP routes are streams.
func (p *Proxy) endClients(ctx context.Context, local netip.Addr, streams clients.Streams) {
	p.clients.End(ctx, local, streams)
	p.tcpClients.End(ctx, local, streams)
}

// serverLog drops what net/http says about bad clients, since anybody could fill the journal with it.
type serverLog struct{ log *slog.Logger }

func (s serverLog) Write(line []byte) (int, error) {
	if bytes.HasPrefix(line, []byte("http: Accept error")) || bytes.Contains(line[:min(len(line), 20)], []byte(": panic ")) {
		s.log.Error("server failed", "reason", string(line))
	}
	return len(line), nil
}
