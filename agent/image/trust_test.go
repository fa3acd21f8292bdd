package image

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTrustThatMakesNoSense(t *testing.T) {
	for policy, want := range map[string]string{
		"[Trust]\nPublicKey=/k":                            "p:1: [Trust ]: write HOST",
		"[Trust a.example/b:1]\nPublicKey=/k":              "p:1: [Trust a.example/b:1]: a pattern applies to all tags",
		"[Trust a.example]":                                "p:1: [Trust a.example/**] needs PublicKey=",
		"[Trust a.example]\nPublicKey=/k\nIdentity=me":     "p:1: [Trust a.example/**] needs PublicKey=, or all of",
		"[Trust a.example]\nPublicKey=k":                   "p:2: PublicKey=k: write the absolute path",
		"[Trust a.example]\nIdentity=me\nIdentity=you":     "p:3: Identity= appears twice",
		"[Trust a.example]\nPublicKey=/k\nAllow=b.example": "p:3: unknown key Allow=",
	} {
		if _, err := ParsePolicy("p", []byte(policy)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", policy, err, want)
		}
	}
}

func TestRulesThatCannotBeReadAllowNothing(t *testing.T) {
	p, err := ParsePolicy("p", []byte("[Trust a.example]\nPublicKey=/missing"))
	must(t, err)
	if _, err := p.Requirements("a.example/app"); err == nil {
		t.Error("a missing key is no error")
	}
	t.Setenv("NSRUN_CONF", t.TempDir())
	must(t, os.WriteFile(SettingsFile(ClusterTrustFile), []byte("{"), 0o600))
	if _, err := LoadPolicy(filepath.Join(t.TempDir(), "none")); err == nil {
		t.Error("damaged rules of the cluster are no error")
	}
}
