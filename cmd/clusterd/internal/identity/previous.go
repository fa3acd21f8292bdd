package identity

import (
	"fmt"

	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/version"
)

// PeerTrustFile is the file of a [pki.Dir] with the authorities that an etcd member trusts.
const PeerTrustFile = "peer-trust.crt"

// writePeerTrust writes [PeerTrustFile]. Under a minimum version, a member of 0.5 shows a certificate from an
// authority that it derives from the peer authority and the minimum version's number. Without these
// authorities, a half-upgraded cluster would lose its quorum.
func (s *Store) writePeerTrust() error {
	peer, err := s.PKI.PeerAuthority()
	if err != nil {
		return err
	}
	var text []byte
	for ; peer != nil; peer = peer.Other { // a rotation of the keys has two generations
		text = append(text, pki.EncodeCertificate(peer.Certificate)...)
		for _, minVersion := range []version.Number{version.Previous, version.Current} {
			purpose := fmt.Sprintf("peer release %d", minVersion)
			derived, err := peer.DeriveAuthority(s.Cluster, purpose, peer.Certificate.NotAfter)
			if err != nil {
				return err
			}
			text = append(text, pki.EncodeCertificate(derived.Certificate)...)
		}
	}
	return s.PKI.Write(PeerTrustFile, text)
}
