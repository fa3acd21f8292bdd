package host

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/clusterd/clusterd/registry/pki"
)

const dialMax = 5 * time.Second

// Peers carries requests between replicators, and vouches for the machine at each end.
type Peers interface {
	// Connect returns a client whose requests reach only that machine.
	Connect(own pki.Dir, machine string, address func() string) Client
	// Listen opens the port. serve then answers requests until its context ends.
	Listen(own pki.Dir) (serve func(context.Context, *http.Server), err error)
	// Caller is the machine that has sent a request.
	Caller(*http.Request) string
}

// Client sends requests to one machine.
type Client interface {
	http.RoundTripper
	CloseIdleConnections()
}

// tlsPeers reads the certificate anew for each connection, because clusterd renews it.
type tlsPeers struct {
	address string
	port    int
}

func (p tlsPeers) Connect(dir pki.Dir, machine string, address func() string) Client {
	return &http.Transport{DialTLSContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		own, err := dir.Machine()
		if err != nil {
			return nil, err
		}
		config := own.ClientTLS(pki.Machine, pki.Control)
		ofCluster := config.VerifyConnection
		config.VerifyConnection = func(state tls.ConnectionState) error {
			err := ofCluster(state)
			if err == nil && nameOf(&state) != machine {
				err = errors.New("another machine has its address")
			}
			return err
		}
		dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: dialMax}, Config: config}
		return dialer.DialContext(ctx, "tcp", net.JoinHostPort(address(), strconv.Itoa(p.port)))
	}}
}

func (p tlsPeers) Listen(dir pki.Dir) (func(context.Context, *http.Server), error) {
	l, err := net.Listen("tcp", net.JoinHostPort(p.address, strconv.Itoa(p.port)))
	if err != nil {
		return nil, err
	}
	config := &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		own, err := dir.Machine()
		if err != nil {
			return nil, err
		}
		return own.ServerTLS(pki.Machine, pki.Control), nil
	}}
	return func(ctx context.Context, server *http.Server) {
		defer context.AfterFunc(ctx, func() { server.Close() })()
		_ = server.Serve(tls.NewListener(l, config)) // it ends with ctx
	}, nil
}

func (tlsPeers) Caller(r *http.Request) string { return nameOf(r.TLS) }

// nameOf is the machine at the other end of a verified connection.
func nameOf(state *tls.ConnectionState) string {
	id, _ := pki.IdentityOf(state.PeerCertificates[0]) // the handshake has checked it
	return id.Name
}
