package dns01

import (
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"unicode"

	"github.com/miekg/dns"

	"github.com/clusterd/clusterd/unit/lib/textfile"
)

// tsigKey signs the messages to a name server (RFC 8945). Its names are canonical.
type tsigKey struct{ name, algorithm, secret string }

// parseKey reads the file that tsig-keygen writes, or [ALGORITHM:]NAME:SECRET as nsupdate -y takes it.
// Its errors quote nothing of the text.
func parseKey(text string) (tsigKey, error) {
	words := keyWords(text)
	after := func(keyword string) string {
		i := slices.Index(words[min(2, len(words)):], keyword) + 2 // the key's name may be a keyword
		if i < 2 || i+1 >= len(words) {
			return ""
		}
		return words[i+1]
	}
	var key tsigKey
	switch parts := strings.Split(strings.Join(words, ""), ":"); {
	case len(words) > 2 && words[0] == "key":
		key = tsigKey{words[1], after("algorithm"), after("secret")}
	case len(parts) == 2:
		key = tsigKey{parts[0], dns.HmacSHA256, parts[1]}
	case len(parts) == 3:
		key = tsigKey{parts[1], parts[0], parts[2]}
	}
	_, isName := dns.IsDomainName(key.name)
	if secret, err := base64.StdEncoding.DecodeString(key.secret); err != nil || len(secret) == 0 || !isName {
		return tsigKey{}, errors.New("it is neither the output of tsig-keygen nor ALGORITHM:NAME:SECRET")
	}
	key.name = dns.CanonicalName(key.name)
	key.algorithm = dns.CanonicalName(key.algorithm)
	known := []string{dns.HmacSHA1, dns.HmacSHA224, dns.HmacSHA256, dns.HmacSHA384, dns.HmacSHA512}
	if !slices.Contains(known, key.algorithm) {
		return tsigKey{}, errors.New("its algorithm is none of hmac-sha1 to hmac-sha512")
	}
	return key, nil
}

// keyWords leaves out punctuation and lines of comment. A secret may have // in it.
func keyWords(text string) (words []string) {
	isSeparator := func(c rune) bool { return unicode.IsSpace(c) || strings.ContainsRune("\"{};", c) }
	for line := range strings.Lines(string(textfile.Decode([]byte(text)))) {
		line = strings.TrimSpace(line)
		if !strings.HasPrefix(line, "#") && !strings.HasPrefix(line, "//") {
			words = append(words, strings.FieldsFunc(line, isSeparator)...)
		}
	}
	return words
}
