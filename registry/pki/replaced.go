package pki

import (
	"crypto/x509"
	"encoding/hex"

	"github.com/clusterd/clusterd/registry/api/apitypes"
)

// ErrReplaced is an [ErrForeign] whose certificate names this very cluster: one of the two sides has
// missed a rotation of the keys. Anybody can write that name, so the error only chooses the advice.
var ErrReplaced = apitypes.ErrReplaced

// NamesCluster reports whether a certificate claims to be of a cluster. It does not verify it.
func NamesCluster(cert *x509.Certificate, cluster string) bool {
	id, err := IdentityOf(cert)
	return err == nil && id.Cluster == cluster
}

// IssuerID names the key that has signed a certificate.
func IssuerID(cert *x509.Certificate) string { return hex.EncodeToString(cert.AuthorityKeyId) }

// ID is the [IssuerID] of the authority's certificates.
func (a *Authority) ID() string { return hex.EncodeToString(a.Certificate.SubjectKeyId) }

// IsOutdated reports whether the last control machine that these credentials have called had other
// keys of the same cluster.
func (c *Credentials) IsOutdated() bool { return c.isOutdated.Load() }

// Trusts reports whether a trusted authority has signed a certificate, whatever its dates.
func (c *Credentials) Trusts(cert *x509.Certificate) bool {
	return issuerOf(cert, c.current.Load().trusted) != nil
}

// issuerOf returns nil if none of the authorities has signed the certificate.
func issuerOf(cert *x509.Certificate, authorities []*x509.Certificate) *x509.Certificate {
	for _, authority := range authorities {
		if cert.CheckSignatureFrom(authority) == nil {
			return authority
		}
	}
	return nil
}

// RejoinAdvice is the cure for an ordinary machine that lacks the cluster's present keys.
func RejoinAdvice(worker bool) string {
	return "join it again, which keeps its units and volumes: " + TokenCommand(worker) + " on a control machine, then clusterd join TOKEN on that machine"
}
