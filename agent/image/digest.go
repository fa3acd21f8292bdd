package image

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/unit/run"
)

// Digest names content by its hash: "sha256:" and 64 lower-case hexadecimal
// digits. The zero value names nothing.
type Digest string

const digestPrefix = "sha256:"

// ParseDigest checks that s is a Digest. Only sha256 is known.
func ParseDigest(s string) (Digest, error) {
	if err := run.CheckDigest(s); err != nil {
		return "", err
	}
	return Digest(s), nil
}

// DigestOf returns the digest of data.
func DigestOf(data []byte) Digest {
	sum := sha256.Sum256(data)
	return DigestFrom(sum[:])
}

// DigestFrom returns the digest whose SHA-256 sum is sum.
func DigestFrom(sum []byte) Digest {
	return Digest(digestPrefix + hex.EncodeToString(sum))
}

// Hex returns the 64 digits.
func (d Digest) Hex() string { return strings.TrimPrefix(string(d), digestPrefix) }

// Short returns the first twelve digits, for people.
func (d Digest) Short() string {
	h := d.Hex()
	return h[:min(12, len(h))]
}

func (d Digest) String() string { return string(d) }

// ErrMismatch says that content is not what its digest, or its size, promised.
var ErrMismatch = errors.New("content does not match its digest")

// Verify returns ErrMismatch if data is not what d names.
func (d Digest) Verify(data []byte) error {
	if got := DigestOf(data); got != d {
		return fmt.Errorf("%w: %s has the content of %s", ErrMismatch, d, got)
	}
	return nil
}
