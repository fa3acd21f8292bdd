package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
)

var errHandshake = errors.New("TLS handshake for backend=https")

// secureLink is a link with TLS, for HTTP/1.1.
type secureLink struct {
	*tls.Conn
	link *link
}

// Close sends no alert: a write that fails would wait for this very call.
func (s secureLink) Close() error { return s.link.Close() }

func linkOf(conn net.Conn) *link {
	if secure, ok := conn.(secureLink); ok {
		return secure.link
	}
	return conn.(*link)
}

// dialTLS returns a dialer for one protocol of ALPN. It accepts any certificate: the table says where
// the instance is, as for plain HTTP, and such programs sign their certificates themselves.
func (i *instance) dialTLS(protocol string) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := i.dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		name, _, _ := net.SplitHostPort(address)
		secure := tls.Client(conn, &tls.Config{ServerName: name, NextProtos: []string{protocol}, InsecureSkipVerify: true})
		ctx, cancel := context.WithTimeout(ctx, i.p.limits.header)
		defer cancel()
		if err := secure.HandshakeContext(ctx); err != nil {
			conn.Close()
			return nil, fmt.Errorf("%w: %w", errHandshake, err)
		}
		if protocol == "h2" {
			return secure, nil
		}
		beneath := linkOf(conn)
		beneath.readsFirst = true
		return secureLink{secure, beneath}, nil
	}
}
