package backup

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"
	"filippo.io/age/agessh"
	"filippo.io/age/armor"
	"golang.org/x/crypto/ssh"

	"github.com/clusterd/clusterd/unit/lib/textfile"
)

var errWrongPassphrase = errors.New("the passphrase doesn't match the key")

// ParseKey reads a file with private keys that open backups: an ssh key, or age's keys.
// passphrase is called if the file is encrypted, and its error is returned as it is.
func ParseKey(text []byte, passphrase func() (string, error)) ([]age.Identity, error) {
	text = textfile.Decode(text)
	switch start := bytes.TrimSpace(text); {
	case bytes.HasPrefix(start, []byte("ssh-")), bytes.HasPrefix(start, []byte("age1")):
		return nil, errors.New("it is a public key; name the private one")
	case bytes.HasPrefix(start, []byte("age-encryption.org/")):
		return parseEncryptedAge(bytes.NewReader(text), passphrase)
	case bytes.HasPrefix(start, []byte(armor.Header)):
		return parseEncryptedAge(armor.NewReader(bytes.NewReader(start)), passphrase)
	case bytes.Contains(text, []byte("BEGIN ENCRYPTED PRIVATE KEY-----")):
		return nil, errors.New("encrypted PKCS #8 is not supported; convert a copy of the key: ssh-keygen -p -f COPY")
	case bytes.Contains(text, []byte("PRIVATE KEY-----")):
		one, err := parseSSH(text, passphrase)
		if err != nil {
			return nil, err
		}
		return []age.Identity{one}, nil
	}
	keys, err := age.ParseIdentities(bytes.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("it is no private key of ssh or age: %w", err)
	}
	return keys, nil
}

func parseSSH(text []byte, passphrase func() (string, error)) (age.Identity, error) {
	plain, err := agessh.ParseIdentity(text)
	if missing := new(ssh.PassphraseMissingError); !errors.As(err, &missing) {
		return plain, err
	}
	phrase, err := passphrase()
	if err != nil {
		return nil, err
	}
	key, err := ssh.ParseRawPrivateKeyWithPassphrase(text, []byte(phrase))
	if errors.Is(err, x509.IncorrectPasswordError) {
		return nil, errWrongPassphrase
	}
	if err != nil {
		return nil, err
	}
	switch key := key.(type) {
	case *ed25519.PrivateKey:
		return agessh.NewEd25519Identity(*key)
	case ed25519.PrivateKey:
		return agessh.NewEd25519Identity(key)
	case *rsa.PrivateKey:
		return agessh.NewRSAIdentity(key)
	}
	return nil, fmt.Errorf("a key of type %T can't decrypt a backup; name an ssh-ed25519 or ssh-rsa key", key)
}

// parseEncryptedAge reads what age-keygen | age --passphrase wrote.
func parseEncryptedAge(file io.Reader, passphrase func() (string, error)) ([]age.Identity, error) {
	phrase, err := passphrase()
	if err != nil {
		return nil, err
	}
	opener, err := age.NewScryptIdentity(phrase)
	if err != nil {
		return nil, err
	}
	plain, err := age.Decrypt(file, opener)
	if none := new(age.NoIdentityMatchError); errors.As(err, &none) {
		return nil, errWrongPassphrase
	}
	if err != nil {
		return nil, err
	}
	return age.ParseIdentities(plain)
}

// ParseRecipients reads public keys. Its error repeats none, which may be a private key by mistake.
func ParseRecipients(keys ...string) ([]age.Recipient, error) {
	all := make([]age.Recipient, len(keys))
	for i, key := range keys {
		var err error
		if strings.HasPrefix(key, "ssh-") {
			//lint:ignore SA1019 these are the keys that users have
			all[i], err = agessh.ParseRecipient(key)
		} else {
			//lint:ignore SA1019 these are the keys that users have
			all[i], err = age.ParseX25519Recipient(key)
		}
		if err != nil {
			return nil, fmt.Errorf("key %d is not a public key (age1..., ssh-ed25519 ..., ssh-rsa ...)", i+1)
		}
	}
	return all, nil
}
