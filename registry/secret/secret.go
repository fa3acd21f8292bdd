package secret

import (
	"crypto/aes"
	"crypto/cipher"
	"errors"
	"fmt"
)

// SizeMax is how many bytes a secret may have.
const SizeMax = 512 << 10

// KeySize is how many bytes a key has.
const KeySize = 32

// Purpose is what the key is derived for, see pki.Authority.Derive.
const Purpose = "clusterd secrets, AES-256-GCM, 1"

// ErrUnreadable says that a text was not sealed with this key, for this name and
// revision, or was changed since.
var ErrUnreadable = errors.New("it can't be decrypted with this cluster's key")

// Box seals and opens. It is safe for concurrent use.
type Box struct{ aead cipher.AEAD }

// NewBox returns the box of a key of KeySize bytes.
func NewBox(key []byte) (*Box, error) {
	if len(key) != KeySize {
		return nil, fmt.Errorf("seal secrets: the key has %d bytes, not %d", len(key), KeySize)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, fmt.Errorf("seal secrets: %w", err)
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return nil, fmt.Errorf("seal secrets: %w", err)
	}
	return &Box{aead}, nil
}

// Seal returns the text as it may be stored for a revision of a secret. It differs each
// time.
func (b *Box) Seal(name string, revision uint64, text []byte) []byte {
	return b.aead.Seal(nil, nil, text, about(name, revision))
}

// Open returns what was sealed, or ErrUnreadable.
func (b *Box) Open(name string, revision uint64, sealed []byte) ([]byte, error) {
	text, err := b.aead.Open(nil, nil, sealed, about(name, revision))
	if err != nil {
		return nil, fmt.Errorf("secret %s, revision %d: %w", name, revision, ErrUnreadable)
	}
	return text, nil
}

// about binds a sealed text to its place. No name has a slash.
func about(name string, revision uint64) []byte { return fmt.Appendf(nil, "%s/%d", name, revision) }
