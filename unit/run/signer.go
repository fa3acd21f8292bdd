package run

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
)

// TrustRule accepts a signer for the images whose names match a pattern.
type TrustRule struct {
	Pattern ImagePattern `json:"pattern"`
	Signer  Signer       `json:"signer"`
}

// Signer is somebody whose signatures of images count: the owner of PublicKey, or else the
// Identity that Issuer vouches for, in a certificate that leads to TrustedRoot.
type Signer struct {
	PublicKey   []byte `json:"publicKey,omitempty"` // in PEM
	Identity    string `json:"identity,omitempty"`
	Issuer      string `json:"issuer,omitempty"`
	TrustedRoot []byte `json:"trustedRoot,omitempty"` // Sigstore's trusted_root.json
}

// ID is a hash of all that s says, in hexadecimal digits.
func (s Signer) ID() string {
	h := sha256.New()
	for _, part := range [][]byte{s.PublicKey, []byte(s.Identity), []byte(s.Issuer), s.TrustedRoot} {
		fmt.Fprintf(h, "%d:", len(part))
		h.Write(part)
	}
	return hex.EncodeToString(h.Sum(nil))
}

// ShortID is the beginning of ID, for people.
func (s Signer) ShortID() string { return s.ID()[:12] }

func (s Signer) String() string {
	if s.Identity != "" {
		return s.Identity + " at " + s.Issuer
	}
	return "key " + s.ShortID()
}
