package main

import (
	"crypto/tls"
	"net"
	"testing"
)

// curl --http1.0 offers only that protocol.
func TestHandshakeWithEachVersionOfHTTP(t *testing.T) {
	for _, protocol := range []string{"http/1.0", "http/1.1", "h2"} {
		near, far := net.Pipe()
		go func() {
			defer far.Close()
			_ = tls.Server(far, tlsConfig(nil, nil)).Handshake() // the client reports a failure
		}()
		client := tls.Client(near, &tls.Config{NextProtos: []string{protocol}, InsecureSkipVerify: true})
		if err := client.Handshake(); err != nil || client.ConnectionState().NegotiatedProtocol != protocol {
			t.Errorf("%s: %v", protocol, err)
		}
		near.Close()
	}
}
