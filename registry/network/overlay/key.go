package overlay

import (
	"crypto/ed25519"
	"crypto/sha512"
	"encoding/base64"
	"math/big"
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// Key is a tunnel's key. Any machine can record another's public key as its own, but only the
// owner can make the proof.
type Key struct {
	Private, Public string // WireGuard's, in base64
	Proof           []byte // an Ed25519 public key, and its signature of the machine's ID
}

// NewKey derives a machine's key from a secret seed. WireGuard's keys can't sign, so it is an
// Ed25519 key, converted to X25519 as in RFC 7748, section 4.1.
func NewKey(seed [ed25519.SeedSize]byte, m registry.MachineID) Key {
	signer, hash := ed25519.NewKeyFromSeed(seed[:]), sha512.Sum512(seed[:])
	public := signer.Public().(ed25519.PublicKey)
	return Key{base64.StdEncoding.EncodeToString(hash[:32]), converted(public), slices.Concat(public, ed25519.Sign(signer, statement(m)))}
}

// Proves says whether the owner of a public key has made a proof for a machine.
func Proves(proof []byte, public string, m registry.MachineID) bool {
	const n = ed25519.PublicKeySize
	return len(proof) > n && converted(proof[:n]) == public && ed25519.Verify(proof[:n], statement(m), proof[n:])
}

func statement(m registry.MachineID) []byte { return []byte("clusterd tunnel of " + m) }

// converted returns the X25519 form of a public key, (1+y)/(1-y); empty: it has none.
func converted(public ed25519.PublicKey) string {
	one, bytes := big.NewInt(1), slices.Clone(public)
	prime := new(big.Int).Sub(new(big.Int).Lsh(one, 255), big.NewInt(19))
	slices.Reverse(bytes) // keys are little-endian
	bytes[0] &= 0x7f      // the sign of x
	y := new(big.Int).SetBytes(bytes)
	u := new(big.Int).ModInverse(new(big.Int).Sub(one, y), prime)
	if u == nil {
		return ""
	}
	u.Mod(u.Mul(u, y.Add(one, y)), prime).FillBytes(bytes)
	slices.Reverse(bytes)
	return base64.StdEncoding.EncodeToString(bytes)
}
