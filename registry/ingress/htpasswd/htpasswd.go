package htpasswd

import (
	"crypto/sha1"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"

	"github.com/GehirnInc/crypt"
	"github.com/GehirnInc/crypt/apr1_crypt"
	"github.com/GehirnInc/crypt/md5_crypt"
	"github.com/GehirnInc/crypt/sha256_crypt"
	"github.com/GehirnInc/crypt/sha512_crypt"
	"golang.org/x/crypto/bcrypt"

	"github.com/clusterd/clusterd/unit/lib/textfile"
)

const (
	// BytesMax is the size of the largest file.
	BytesMax = 64 << 10
	// PasswordBytesMax is htpasswd's own limit. The cost of some hashes grows with the length.
	PasswordBytesMax = 255
	// costMax is Caddy's default cost of bcrypt, at which one guess takes about a second.
	costMax = 14
)

// File has users and the hashes of their passwords. The zero value admits nobody.
type File struct {
	users map[string]hash
	decoy hash // verified for an unknown user, so that the time doesn't reveal who exists
}

type hash struct {
	text    string
	matches func(hash, password string) bool
}

type scheme struct {
	form    *regexp.Regexp
	matches func(hash, password string) bool
}

var schemes = sync.OnceValue(func() []scheme {
	const digit, rounds = `[./0-9A-Za-z]`, `(rounds=[1-9][0-9]{3,5}\$)?`
	form := func(pattern string) *regexp.Regexp { return regexp.MustCompile("^" + pattern + "$") }
	return []scheme{
		{form(`\$2[aby]\$(0[4-9]|1[0-9])\$` + digit + `{53}`), matchesBcrypt},
		{form(`\{SHA\}[+/0-9A-Za-z]{27}=`), matchesSHA1},
		{form(`\$apr1\$[^$]{1,8}\$` + digit + `{22}`), matchesCrypt(apr1_crypt.New)},
		{form(`\$1\$[^$]{1,8}\$` + digit + `{22}`), matchesCrypt(md5_crypt.New)},
		{form(`\$5\$` + rounds + `[^$=]{1,16}\$` + digit + `{43}`), matchesCrypt(sha256_crypt.New)},
		{form(`\$6\$` + rounds + `[^$=]{1,16}\$` + digit + `{86}`), matchesCrypt(sha512_crypt.New)},
	}
})

// Parse reads lines of USER:HASH. Its errors never quote the text, which may hold a password.
func Parse(text []byte) (File, error) {
	if len(text) > BytesMax {
		return File{}, fmt.Errorf("it has %d bytes, and may have %d", len(text), BytesMax)
	}
	f := File{users: map[string]hash{}}
	for i, line := range strings.Split(string(textfile.Decode(text)), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		if err := f.add(line); err != nil {
			return File{}, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	if len(f.users) == 0 {
		return File{}, errors.New("it has no user; make a line with htpasswd -nB USER")
	}
	return f, nil
}

func (f *File) add(line string) error {
	user, rest, hasColon := strings.Cut(line, ":")
	text, _, _ := strings.Cut(rest, ":") // a comment may follow
	cost, _ := bcrypt.Cost([]byte(text))
	switch {
	case !hasColon, user == "":
		return errors.New("it is not USER:HASH; make it with htpasswd -nB USER")
	case f.Hash(user) != "":
		return errors.New("an earlier line has the same user; remove one of them")
	case strings.HasPrefix(text, "$$"):
		return errors.New("the hash has $$, as in a compose file; write each $ once")
	case cost > costMax:
		return fmt.Errorf("the hash has cost %d, and may have %d; make it with htpasswd -nB USER", cost, costMax)
	}
	for _, s := range schemes() {
		if s.form.MatchString(text) {
			f.decoy = hash{text, s.matches}
			f.users[user] = f.decoy
			return nil
		}
	}
	return errors.New("the password is not hashed with bcrypt, MD5 or SHA; make the line with htpasswd -nB USER")
}

// Hash returns the hash of a user's password. It is empty for an unknown user.
func (f File) Hash(user string) string { return f.users[user].text }

// Verify reports whether the password is the user's. It may take a second of CPU time.
func (f File) Verify(user, password string) bool {
	if len(f.users) == 0 || len(password) > PasswordBytesMax {
		return false
	}
	h, known := f.users[user]
	if !known {
		h = f.decoy
	}
	return h.matches(h.text, password) && known
}

func matchesBcrypt(hash, password string) bool {
	return bcrypt.CompareHashAndPassword([]byte(hash), []byte(password)) == nil
}

func matchesSHA1(hash, password string) bool {
	sum := sha1.Sum([]byte(password))
	return equal(hash, "{SHA}"+base64.StdEncoding.EncodeToString(sum[:]))
}

func matchesCrypt(newCrypter func() crypt.Crypter) func(hash, password string) bool {
	return func(hash, password string) bool {
		salt := hash[:strings.LastIndexByte(hash, '$')]
		made, err := newCrypter().Generate([]byte(password), []byte(salt))
		return err == nil && equal(hash, made)
	}
}

func equal(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }
