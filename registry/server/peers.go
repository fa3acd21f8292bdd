package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

// PeerClients is control.Peers with a machine's own certificate. Use NewPeers.
type PeerClients struct {
	credentials *pki.Credentials
	mu          sync.Mutex
	clients     map[registry.MachineID]*peerClient
	swept       time.Time // when unused clients were last dropped
}

// peerIdle is how long a client is kept after its last use, so that none stays for a
// machine that has left the cluster.
const peerIdle = 10 * time.Minute

type peerClient struct {
	hostPort string
	own      *x509.Certificate // its connections keep this one's role, also after a promotion
	client   *api.Client
	used     time.Time
}

// NewPeers makes clients that show the given credentials, and that talk to
// nobody but the machine they are for.
func NewPeers(credentials *pki.Credentials) *PeerClients {
	return &PeerClients{credentials: credentials, clients: map[registry.MachineID]*peerClient{}}
}

// Client implements control.Peers.
func (p *PeerClients) Client(m registry.MachineID, hostPort string) (*api.Client, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, own := time.Now(), p.credentials.Certificate()
	p.dropUnused(now)
	if have, ok := p.clients[m]; ok {
		if have.hostPort == hostPort && have.own == own {
			have.used = now
			return have.client, nil
		}
		have.client.Close()
		delete(p.clients, m)
	}
	if _, _, err := net.SplitHostPort(hostPort); err != nil {
		return nil, fmt.Errorf("reach machine %s: its address: %w", m.Short(), err)
	}
	client, err := api.Dial("https://"+hostPort, machineTLS(p.credentials, m))
	if err != nil {
		return nil, err
	}
	p.clients[m] = &peerClient{hostPort, own, client, now}
	return client, nil
}

// dropUnused forgets the clients that were not asked for lately. Their calls in progress
// go on. p.mu is held.
func (p *PeerClients) dropUnused(now time.Time) {
	if now.Sub(p.swept) < peerIdle {
		return
	}
	p.swept = now
	for m, c := range p.clients {
		if now.Sub(c.used) >= peerIdle {
			c.client.Close()
			delete(p.clients, m)
		}
	}
}

// Close ends all idle connections.
func (p *PeerClients) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.clients {
		c.client.Close()
	}
}

// Identifier returns a function that succeeds if a machine shows its certificate at an endpoint.
func Identifier(own *pki.Credentials) func(context.Context, registry.MachineID, netip.AddrPort) error {
	return func(ctx context.Context, m registry.MachineID, at netip.AddrPort) error {
		conn, err := (&tls.Dialer{Config: machineTLS(own, m)}).DialContext(ctx, "tcp", at.String())
		if err == nil {
			conn.Close()
		}
		return err
	}
}

// machineTLS returns a configuration that accepts only machine m as the server.
func machineTLS(own *pki.Credentials, m registry.MachineID) *tls.Config {
	config := own.ClientTLS(pki.Machine, pki.Control)
	verify := config.VerifyConnection
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if err := verify(state); err != nil {
			return err
		}
		id, err := pki.IdentityOf(state.PeerCertificates[0])
		if err == nil && id.Name != string(m) {
			err = &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates,
				Err: fmt.Errorf("it is machine %s, not %s", id.Name, m)}
		}
		return err
	}
	return config
}
