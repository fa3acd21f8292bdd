package run

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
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
	// IdentityPattern takes the place of Identity. It must match the whole identity; * stands for any
	// characters but a slash, and ** for any at all.
	IdentityPattern string `json:"identityPattern,omitempty"`
}

// Keyless reports whether s is an identity, and not a key.
func (s Signer) Keyless() bool { return s.Identity != "" || s.IdentityPattern != "" }

// CheckIdentity refuses two identities, and a pattern that would accept strangers.
func (s Signer) CheckIdentity() error {
	if s.IdentityPattern == "" {
		return nil
	}
	if s.Identity != "" {
		return errors.New("give an identity or a pattern of identities, not both")
	}
	isRegexp := strings.ContainsAny(s.IdentityPattern, `^$\|`) || strings.Contains(s.IdentityPattern, "/.*")
	if isRegexp {
		return errors.New("a pattern of identities is not a regular expression; write * for any characters but a slash, and ** for any")
	}
	if owner := ownerOf(s.IdentityPattern); owner == "" || strings.Contains(owner, "*") {
		return errors.New("the pattern of identities would accept strangers; write out the owner, as in https://github.com/acme/** or *@example.org")
	}
	return nil
}

// ownerOf returns the host of a URI with the first part of its path, or the domain of an email address.
func ownerOf(identity string) string {
	parts := strings.Split(identity, "/")
	if len(parts) > 1 {
		return strings.Join(parts[:min(len(parts), 4)], "/")
	}
	if strings.Contains(identity, "**") { // it also matches URIs, whose ends their owners choose
		return ""
	}
	return identity[strings.LastIndex(identity, "@")+1:]
}

// ID is a hash of all that s says, in hexadecimal digits.
func (s Signer) ID() string {
	h := sha256.New()
	for _, part := range [][]byte{s.PublicKey, []byte(s.Identity), []byte(s.Issuer), s.TrustedRoot} {
		fmt.Fprintf(h, "%d:", len(part))
		h.Write(part)
	}
	if s.IdentityPattern != "" { // the IDs of other signers are stored, and must not change
		fmt.Fprintf(h, "pattern:%s", s.IdentityPattern)
	}
	return hex.EncodeToString(h.Sum(nil))
}

// ShortID is the beginning of ID, for people.
func (s Signer) ShortID() string { return s.ID()[:12] }

func (s Signer) String() string {
	if s.IdentityPattern != "" {
		return "any of " + s.IdentityPattern + " at " + s.Issuer
	}
	if s.Identity != "" {
		return s.Identity + " at " + s.Issuer
	}
	return "key " + s.ShortID()
}
