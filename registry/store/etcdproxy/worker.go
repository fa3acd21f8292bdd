package etcdproxy

import (
	"context"
	"crypto/x509"
	"maps"
	"slices"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
)

// certificateOf is for calls that admit has accepted.
func certificateOf(ctx context.Context) *x509.Certificate {
	p, _ := peer.FromContext(ctx)
	return p.AuthInfo.(credentials.TLSInfo).State.PeerCertificates[0]
}

// mayRegister reports whether a certificate's owner may write this record of itself. A worker must
// say that it is one, and offer no service of a control machine. It chooses neither its host name
// nor its metadata, with which it would attract other machines' units and their secrets. So readers
// can trust the record, also in a registry that was restored from a backup older than the worker.
func mayRegister(cert *x509.Certificate, value []byte) bool {
	if !pki.IsWorker(cert) {
		return true
	}
	m, _ := registry.Decode[registry.Machine](registry.Record{Value: value}) // nil is no worker
	offersControl := m.GetEtcdPeer() != "" || m.GetGate() != ""
	if !m.IsWorker() || offersControl {
		return false
	}
	onlyHostname := len(m.Metadata) == 0 || maps.Equal(m.Metadata, map[string]string{"hostname": m.Hostname})
	return onlyHostname && slices.Contains(cert.DNSNames, m.Hostname)
}
