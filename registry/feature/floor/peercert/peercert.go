package peercert

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/feature"
	"github.com/clusterd/clusterd/registry/feature/floor"
	"github.com/clusterd/clusterd/registry/pki"
)

// TrustFile is the file of a [pki.Dir] that [Authorities.WriteTrust] writes.
const TrustFile = "peer-trust.crt"

// unnamed is the highest number that a program can have without an authority of its own.
const unnamed = floor.First - 1

// Authorities are those of a cluster's etcd members. Dir must have the peer authority's key.
type Authorities struct {
	Dir     pki.Dir
	Cluster string
}

// Of returns the authority that issues the certificates under a floor, which may be 0.
func (a Authorities) Of(n feature.Number) (*pki.Authority, error) {
	peer, err := a.Dir.PeerAuthority()
	if err != nil {
		return nil, err
	}
	return a.derive(peer, n)
}

func (a Authorities) derive(peer *pki.Authority, n feature.Number) (*pki.Authority, error) {
	if n <= unnamed {
		return peer, nil
	}
	// All releases must derive the same key and name, so this text never changes.
	purpose := fmt.Sprintf("peer release %d", n)
	// Its lifetime counts from the peer authority's end, so that a wrong clock can't make it end first.
	return peer.DeriveAuthority(a.Cluster, purpose, peer.Certificate.NotAfter)
}

// trusted returns the certificates of the authorities from unnamed up to this program's number.
// During a rotation of the keys, those of the other generation follow, with the same names.
func (a Authorities) trusted() (all []*x509.Certificate, _ error) {
	peer, err := a.Dir.PeerAuthority()
	if err != nil {
		return nil, err
	}
	for ; peer != nil; peer = peer.Other {
		for n := unnamed; n <= feature.Current; n++ {
			authority, err := a.derive(peer, n)
			if err != nil {
				return nil, err
			}
			all = append(all, authority.Certificate)
		}
	}
	return all, nil
}

// WriteTrust writes the authorities that this program trusts. Call it before each start of a member:
// another release may have written the file.
func (a Authorities) WriteTrust() error {
	trusted, err := a.trusted()
	if err != nil {
		return err
	}
	var text []byte
	for _, cert := range trusted {
		text = append(text, pki.EncodeCertificate(cert)...)
	}
	return a.Dir.Write(TrustFile, text)
}

// Ask returns the number that a machine's etcd member names in a handshake at an address. All
// releases before 0.5 count as 0.4, and later ones than this program as [feature.Current].
func (a Authorities) Ask(ctx context.Context, id registry.MachineID, address string) (feature.Number, error) {
	trusted, err := a.trusted()
	if err != nil {
		return 0, err
	}
	config := &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: x509.NewCertPool()}
	for _, cert := range trusted {
		config.RootCAs.AddCert(cert)
	}
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if name := state.PeerCertificates[0].Subject.CommonName; name != string(id) {
			return fmt.Errorf("machine %s has that address", name)
		}
		return nil
	}
	var listed [][]byte
	config.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		listed = request.AcceptableCAs
		own, err := tls.LoadX509KeyPair(a.Dir.File(pki.PeerCertificate), a.Dir.File(pki.PeerKey))
		return &own, err
	}
	// In TLS 1.3 a client's handshake is complete before the server judges its certificate.
	conn, err := (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", address)
	if err != nil {
		return 0, fmt.Errorf("ask the etcd member at %s for its release: %w", address, err)
	}
	defer conn.Close()
	named := unnamed
	for i, cert := range trusted[:feature.Current-unnamed+1] {
		if slices.ContainsFunc(listed, func(name []byte) bool { return bytes.Equal(name, cert.RawSubject) }) {
			named = unnamed + feature.Number(i)
		}
	}
	return named, nil
}
