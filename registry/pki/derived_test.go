package pki

import (
	"crypto/x509"
	"errors"
	"testing"
	"time"
)

func TestAuthorityThatIsDerivedAgainIsStillTrusted(t *testing.T) {
	now := time.Now()
	ours, err1 := NewAuthority("a", "cluster", now)
	foreign, err2 := NewAuthority("a", "cluster", now)
	first, err3 := ours.DeriveAuthority("a", "ingress", now.Add(-time.Hour))
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(first.Certificate)
	for parent, trusted := range map[*Authority]bool{ours: true, foreign: false} {
		again, err1 := parent.DeriveAuthority("a", "ingress", now)
		text, _, err2 := again.NewSiteCertificate("shop.example.org", now, now.Add(time.Hour))
		site, err3 := ParseCertificate(text)
		if err := errors.Join(err1, err2, err3); err != nil {
			t.Fatal(err)
		}
		if _, err := site.Verify(x509.VerifyOptions{Roots: roots}); (err == nil) != trusted {
			t.Errorf("want trusted=%v: %v", trusted, err)
		}
	}
}
