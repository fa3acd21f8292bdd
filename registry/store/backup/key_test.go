//lint:file-ignore SA1019 these are the keys that users have

package backup

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"encoding/pem"
	"io"
	"testing"

	"filippo.io/age"
	"filippo.io/age/agessh"
	"golang.org/x/crypto/ssh"

	"github.com/clusterd/clusterd/functional/testutil/golden"
)

func check[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func encrypted(text string, to age.Recipient) []byte {
	var file bytes.Buffer
	w := check(age.Encrypt(&file, to))
	check(io.WriteString(w, text))
	check(0, w.Close())
	return file.Bytes()
}

//test:norace it derives keys in one goroutine
func TestKeysWithAndWithoutPassphrase(t *testing.T) {
	const phrase = "correct horse"
	ed := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	edPublic := check(agessh.NewEd25519Recipient(check(ssh.NewPublicKey(ed.Public()))))
	long := check(rsa.GenerateKey(rand.Reader, 2048))
	own := check(age.GenerateX25519Identity())
	locker := check(age.NewScryptRecipient(phrase))
	locker.SetWorkFactor(4)
	for _, c := range []struct {
		name   string
		file   []byte
		public age.Recipient
		locked bool
	}{
		{"ssh-ed25519", pem.EncodeToMemory(check(ssh.MarshalPrivateKey(ed, ""))), edPublic, false},
		{"ssh-ed25519 with a passphrase", pem.EncodeToMemory(check(ssh.MarshalPrivateKeyWithPassphrase(ed, "", []byte(phrase)))), edPublic, true},
		{"ssh-rsa with a passphrase", pem.EncodeToMemory(check(ssh.MarshalPrivateKeyWithPassphrase(long, "", []byte(phrase)))),
			check(agessh.NewRSARecipient(check(ssh.NewPublicKey(long.Public())))), true},
		{"age, saved on Windows", []byte("\ufeff# created today\r\n" + own.String() + "\r\n"), own.Recipient(), false},
		{"age with a passphrase", encrypted(own.String(), locker), own.Recipient(), true},
	} {
		asked := false
		keys, err := ParseKey(c.file, func() (string, error) { asked = true; return phrase, nil })
		if err == nil {
			_, err = age.Decrypt(bytes.NewReader(encrypted("text", c.public)), keys...)
		}
		if err != nil || asked != c.locked {
			t.Errorf("%s: %v; asked for a passphrase: %t", c.name, err, asked)
		}
		if _, err := ParseKey(c.file, func() (string, error) { return "wrong", nil }); c.locked && err != errWrongPassphrase {
			t.Errorf("%s, with a wrong passphrase: %v", c.name, err)
		}
	}
	if _, err := ParseKey([]byte(own.Recipient().String()), nil); !golden.Matches(t, err, "public-key") {
		t.Errorf("a public key: %v", err)
	}
}
