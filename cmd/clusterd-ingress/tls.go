package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/service/proxy/certs"
)

func tlsConfig(certificates *certs.Manager, isTrusted func(*tls.ClientHelloInfo) bool) *tls.Config {
	nameless := sync.OnceValues(selfSigned)
	return &tls.Config{
		NextProtos: []string{"h2", "http/1.1", "http/1.0", certs.ALPN},
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			if hello.ServerName == "" || isTrusted(hello) && certificates.NeedsTemporary(hello) {
				return nameless()
			}
			return certificates.GetCertificate(hello)
		},
	}
}

// selfSigned makes a certificate for a balancer's check, which names no host and verifies nothing.
// The certificate of a route would tell every scanner that route's name. A CDN gets it, too, during
// the first order for a host.
func selfSigned() (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "clusterd ingress"}, NotBefore: now.Add(-time.Hour), NotAfter: now.AddDate(10, 0, 0)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}
