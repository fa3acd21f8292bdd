package secret

import (
	"crypto/aes"
	"crypto/cipher"
	"errors"
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/registry/api/apitypes"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container/envfile"
)

// SizeMax is how many bytes a secret may have.
const SizeMax = apitypes.SecretBytesMax

// KeySize is how many bytes a key has.
const KeySize = 32

// Purpose is what the key is derived for, see pki.Authority.Derive.
const Purpose = "clusterd secrets, AES-256-GCM, 1"

// ErrUnreadable says that a text was not sealed with this key, for this name and
// revision, or was changed since.
var ErrUnreadable = errors.New("it can't be decrypted with this cluster's key")

// Box seals and opens. It is safe for concurrent use.
type Box struct {
	aead  cipher.AEAD
	other *Box // only opens; nil except during a rotation of the keys
}

// BoxOf returns the box of the cluster that has this authority.
func BoxOf(cluster *pki.Authority) (*Box, error) {
	key, err := cluster.Derive(Purpose, KeySize)
	if err != nil {
		return nil, err
	}
	box, err := NewBox(key)
	if err == nil && cluster.Other != nil {
		box.other, err = BoxOf(cluster.Other)
	}
	return box, err
}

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
	return &Box{aead: aead}, nil
}

// Seal returns the text as it may be stored for a revision of a secret. It differs each
// time.
func (b *Box) Seal(name string, revision uint64, text []byte) []byte {
	return b.aead.Seal(nil, nil, text, about(name, revision))
}

// Open returns what was sealed, or ErrUnreadable.
func (b *Box) Open(name string, revision uint64, sealed []byte) ([]byte, error) {
	text, err := b.aead.Open(nil, nil, sealed, about(name, revision))
	if err != nil && b.other != nil {
		return b.other.Open(name, revision, sealed)
	}
	if err != nil {
		return nil, fmt.Errorf("secret %s, revision %d: %w", name, revision, ErrUnreadable)
	}
	return text, nil
}

// Reseal seals a text anew if it was sealed with the other key of a rotation. Otherwise it returns nil.
func (b *Box) Reseal(name string, revision uint64, sealed []byte) []byte {
	if b.other == nil {
		return nil
	}
	text, err := b.other.Open(name, revision, sealed)
	if err != nil {
		return nil
	}
	return b.Seal(name, revision, text)
}

// about binds a sealed text to its place. No name has a slash.
func about(name string, revision uint64) []byte { return fmt.Appendf(nil, "%s/%d", name, revision) }

const (
	// TotalMax is how many bytes systemd takes as credentials of one unit, their names included.
	TotalMax = 1 << 20

	sealedExtra = 12 + 16 // the nonce and the tag of AES-GCM
)

// SizeOf is how many bytes the value of a sealed secret has.
func SizeOf(sealed []byte) int { return max(0, len(sealed)-sealedExtra) }

// CheckSizes returns an error if a unit could not start with its secrets. size returns the
// bytes of a secret's value, and 0 for a secret that isn't set.
func CheckSizes(uses []unit.Secret, size func(name string) int) error {
	total := 0
	var each []string
	for _, use := range uses {
		n := size(use.Name)
		if n == 0 {
			continue
		}
		if room := envfile.VariableMax - len(use.Variable) - len("=\x00"); use.Variable != "" && n > room {
			return fmt.Errorf("the secret %s has %d bytes, and the kernel takes at most %d for the variable %s; use it as a file, without type=env",
				use.Name, n, room, use.Variable)
		}
		total += len(use.Credential) + n
		if n >= 1<<10 {
			each = append(each, fmt.Sprintf("%s has %d KiB", use.Name, n>>10))
		}
	}
	if total > TotalMax {
		return fmt.Errorf("its secrets have %d bytes together, and systemd takes at most %d MiB for a unit (%s); put large data into a volume",
			total, TotalMax>>20, strings.Join(each, ", "))
	}
	return nil
}
