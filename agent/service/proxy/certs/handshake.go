package certs

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/mholt/acmez/v3"
	"github.com/mholt/acmez/v3/acme"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// ALPN is the protocol of TLS-ALPN-01 challenges. The proxy must offer it in tls.Config.NextProtos.
const ALPN = acmez.ACMETLS1Protocol

const (
	// HandshakeWait is how long a handshake waits for a certificate that is on its way.
	HandshakeWait = 5 * time.Second
	// challengeWait is how long a challenge waits to be announced: the ACME server may be faster than the registry.
	challengeWait = 3 * time.Second
	challengePath = "/.well-known/acme-challenge/"
)

func hostNamed(name string) route.Host {
	return route.Host(strings.ToLower(strings.TrimSuffix(name, ".")))
}

// await calls settled under the lock, and again after each change, until it returns true or the time is up.
func (m *Manager) await(ctx context.Context, most time.Duration, settled func() bool) {
	var timeout <-chan time.Time
	for {
		m.mu.RLock()
		done, changed := settled(), m.changed
		m.mu.RUnlock()
		if done {
			return
		}
		if timeout == nil {
			timeout = time.After(most)
		}
		select {
		case <-changed:
		case <-timeout:
			return
		case <-ctx.Done():
			return
		}
	}
}

// GetCertificate is for tls.Config. It fails at once for a name without a route.
func (m *Manager) GetCertificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	name, ctx := hostNamed(hello.ServerName), hello.Context()
	if ctx == nil { // a hello that no handshake has made
		ctx = context.Background()
	}
	if slices.Equal(hello.SupportedProtos, []string{ALPN}) {
		c, ok := m.challenge(ctx, name, func(c ingress.Challenge) bool { return c.Type == acme.ChallengeTypeTLSALPN01 })
		if !ok {
			return nil, fmt.Errorf("answer challenge for %q: no order has one", name)
		}
		return acmez.TLSALPN01ChallengeCert(acme.Challenge{Identifier: acme.Identifier{Type: "dns", Value: string(name)}, KeyAuthorization: c.KeyAuthorization})
	}
	var certificate *tls.Certificate
	m.await(ctx, HandshakeWait, func() (settled bool) {
		certificate, settled = m.certificateOf(name)
		return settled
	})
	if certificate == nil {
		return nil, fmt.Errorf("find certificate for %q: there is none; see clusterctl routes", name)
	}
	return certificate, nil
}

// NeedsTemporary reports whether a host has an HTTP-01 challenge and no certificate. A CDN that forces
// HTTPS can deliver that challenge only if its handshake gets some certificate.
func (m *Manager) NeedsTemporary(hello *tls.ClientHelloInfo) bool {
	name := hostNamed(hello.ServerName)
	m.mu.RLock()
	certificate, _ := m.certificateOf(name)
	m.mu.RUnlock()
	if certificate != nil || slices.Contains(hello.SupportedProtos, ALPN) {
		return false
	}
	isHTTP := func(c ingress.Challenge) bool { return c.Type == acme.ChallengeTypeHTTP01 }
	_, isOpen := m.challenge(hello.Context(), name, isHTTP)
	return isOpen
}

// certificateOf returns a name's own certificate, or else its wildcard's. It returns false if one is on its way.
func (m *Manager) certificateOf(name route.Host) (_ *tls.Certificate, settled bool) {
	settled = true
	if h := m.hosts[name]; h != nil && h.certificate != nil {
		return h.certificate, true
	} else if h != nil {
		settled = !h.pending()
	}
	if h := m.hosts[name.Wildcard()]; h != nil {
		return h.certificate, h.certificate != nil || settled && !h.pending()
	}
	return nil, settled
}

func (h *host) pending() bool { return h.state.Host == "" || h.state.Pending }

// HandleChallenge answers an HTTP-01 challenge of an order under way, and reports whether it has.
// Other requests below the same path are left to the host's unit.
func (m *Manager) HandleChallenge(w http.ResponseWriter, r *http.Request) bool {
	token, ok := strings.CutPrefix(r.URL.Path, challengePath)
	if !ok || r.Method != http.MethodGet {
		return false
	}
	name, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		name = r.Host
	}
	c, ok := m.challenge(r.Context(), hostNamed(name), func(c ingress.Challenge) bool { return c.Type == acme.ChallengeTypeHTTP01 && c.Token == token })
	if ok {
		w.Header().Set("Content-Type", "text/plain")
		_, _ = io.WriteString(w, c.KeyAuthorization) // the ACME server reports a failure
	}
	return ok
}

// challenge returns a host's challenge if it is the one asked for. It waits only while an order may be under way.
func (m *Manager) challenge(ctx context.Context, name route.Host, asked func(ingress.Challenge) bool) (c ingress.Challenge, ok bool) {
	m.await(ctx, challengeWait, func() bool {
		h := m.hosts[name]
		if h == nil || h.source.Directory == "" {
			return true
		}
		c, ok = h.state.Challenge, asked(h.state.Challenge)
		due := h.state.Next == ingress.StepOrder && time.Until(h.stepAt) <= spreadMax
		return ok || !(due || h.stale || h.fetching || h.state.Locked)
	})
	return c, ok
}
