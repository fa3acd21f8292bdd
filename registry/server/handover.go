package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// drainMax is how long the calls in progress may delay a restart of the control role.
	drainMax = 3 * time.Second
	// holdMax is how long new calls wait for the restarted role. It is below the clients' own limit.
	holdMax = 20 * time.Second
)

// handover keeps calls from failing while the control role restarts with other keys.
type handover struct {
	mu      sync.Mutex
	resumed chan struct{} // nil: calls are not held
	calls   int           // in progress, without streams
}

// Hold makes new calls wait until [Server.Resume], and returns when those in progress have ended.
// Streams end with the role, and their clients begin them again.
func (s *Server) Hold(ctx context.Context) {
	h := &s.handover
	h.mu.Lock()
	if h.resumed == nil {
		h.resumed = make(chan struct{})
	}
	h.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, drainMax)
	defer cancel()
	for !h.isIdle() && backoff.Sleep(ctx, 10*time.Millisecond) {
	}
}

// Resume ends [Server.Hold].
func (s *Server) Resume() {
	h := &s.handover
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.resumed != nil {
		close(h.resumed)
		h.resumed = nil
	}
}

func (h *handover) isIdle() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.calls == 0
}

// enter waits while calls are held. Call leave after the call.
func (h *handover) enter(ctx context.Context, call *api.Spec) (leave func()) {
	isCounted := call.Media != api.MediaLines && call.Upgrade == ""
	h.mu.Lock()
	defer h.mu.Unlock()
	if resumed := h.resumed; resumed != nil {
		h.mu.Unlock()
		select {
		case <-resumed:
		case <-ctx.Done():
		case <-time.After(holdMax):
		}
		h.mu.Lock()
	}
	if !isCounted {
		return func() {}
	}
	h.calls++
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.calls--
	}
}

// connections are the open TLS connections of the API that no handler has taken over.
type connections struct {
	mu     sync.Mutex
	isIdle map[*tls.Conn]bool // without those that have sent no request yet
}

// note is the http.Server.ConnState of the TLS listener.
func (c *connections) note(conn net.Conn, state http.ConnState) {
	secure, isTLS := conn.(*tls.Conn)
	if !isTLS || state == http.StateNew {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if state == http.StateClosed || state == http.StateHijacked {
		delete(c.isIdle, secure)
		return
	}
	if c.isIdle == nil {
		c.isIdle = map[*tls.Conn]bool{}
	}
	c.isIdle[secure] = state == http.StateIdle
}

// closeIdle closes the idle connections that match, and returns the busy ones.
func (c *connections) closeIdle(matches func(*x509.Certificate) bool) (busy []*tls.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for conn, isIdle := range c.isIdle {
		shown := conn.ConnectionState().PeerCertificates
		switch {
		case len(shown) == 0 || !matches(shown[0]):
		case isIdle:
			conn.NetConn().Close()
		default:
			busy = append(busy, conn)
		}
	}
	return busy
}

// EndUntrusted ends the connections and calls of certificates that this machine trusts no longer.
// Their owners connect again with their new ones. A call in progress gets a moment to finish.
func (s *Server) EndUntrusted(ctx context.Context) {
	isOld := func(cert *x509.Certificate) bool { return !s.Credentials.Trusts(cert) }
	ctx, cancel := context.WithTimeout(ctx, drainMax)
	defer cancel()
	busy := s.connections.closeIdle(isOld)
	for len(busy) > 0 && backoff.Sleep(ctx, 10*time.Millisecond) {
		busy = s.connections.closeIdle(isOld)
	}
	for _, conn := range busy {
		conn.NetConn().Close()
	}
	s.rights.mu.Lock()
	defer s.rights.mu.Unlock()
	for call := range s.rights.calls {
		if isOld(call.who.Cert) {
			call.cutOff(api.Refused("refused: the certificate of %s has ended with the cluster's old keys", call.who.ID.Name))
		}
	}
}
