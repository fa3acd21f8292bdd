package dns01

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseKey(t *testing.T) {
	const file = "key \"Acme.example\" {\n\talgorithm hmac-sha512;\n\tsecret \"ab//cd==\";\n};\n"
	const fromFile = "{acme.example. hmac-sha512. ab//cd==}"
	for _, tt := range []struct{ name, text, want string }{
		{"tsig-keygen", file, fromFile},
		{"saved on Windows", "\ufeff" + strings.ReplaceAll(file, "\n", "\r\n"), fromFile},
		{"with comments", "# the secret for\n// the algorithm\n" + file, fromFile},
		{"a key that is called secret", `key secret { secret "YQ=="; algorithm HMAC-SHA1; };`, "{secret. hmac-sha1. YQ==}"},
		{"nsupdate", "hmac-sha384:acme:YQ==\n", "{acme. hmac-sha384. YQ==}"},
		{"the usual algorithm", "acme:YQ==", "{acme. hmac-sha256. YQ==}"},
		{"only the secret", "YQ==", "it is neither"},
		{"cut short", file[:40], "it is neither"},
		{"no base64", "acme:?", "it is neither"},
		{"MD5", "hmac-md5:acme:YQ==", "its algorithm is none"},
	} {
		key, err := parseKey(tt.text)
		if got := fmt.Sprint(key, " ", err); !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func FuzzParseKey(f *testing.F) {
	f.Add(`key "a" { algorithm hmac-sha256; secret "YQ=="; };`)
	f.Add("a:YQ==")
	f.Fuzz(func(t *testing.T, text string) {
		first, err := parseKey(text)
		if err != nil {
			return
		}
		written := fmt.Sprintf(`key "%s" { algorithm %s; secret "%s"; };`, first.name, first.algorithm, first.secret)
		if again, err := parseKey(written); again != first {
			t.Fatalf("%q is read as %v, and then as %v, %v", text, first, again, err)
		}
	})
}
