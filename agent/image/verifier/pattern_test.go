package verifier

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/sigstore/sigstore-go/pkg/testing/ca"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/unit/run"
)

func TestPatternMatchesTheWholeIdentity(t *testing.T) {
	const workflow = "https://git.example/acme/shop/.github/workflows/release.yml"
	for _, c := range []struct {
		pattern, identity string
		want              bool
	}{
		{workflow + "@refs/tags/v*", workflow + "@refs/tags/v1.2.3", true},
		{workflow + "@refs/tags/v*", workflow + "@refs/heads/v1", false},
		{workflow + "@refs/tags/v*", workflow + "@refs/tags/v1/x", false},
		{workflow + "@refs/tags/v*", "https://git.example/other/" + workflow + "@refs/tags/v1", false},
		{"https://git.example/acme/**", workflow + "@refs/heads/a/b", true},
		{"https://git.example/acme/**", "https://git.example/acme-2/shop", false},
		{"*@example.org", "ci@example.org", true},
		{"*@example.org", "ci@example.org.example.net", false},
		{"*@example.org", "ci@example-org", false},
		{"*@example.org", "ci@example.org\n", false},
		{"*@example.org", workflow + "@refs/heads/ci@example.org", false},
		{"ci+*@example.org", "ci+shop@example.org", true},
		{"ci+*@example.org", "cii@example.org", false},
	} {
		if got := regexp.MustCompile(identityRegexp(c.pattern)).MatchString(c.identity); got != c.want {
			t.Errorf("%s matches %q: %t", c.pattern, c.identity, got)
		}
	}
}

func TestKeylessByPattern(t *testing.T) {
	ours, m := sigstore{must(ca.NewVirtualSigstore())}, newMachine(t, true)
	d, _ := m.push()
	m.attach(d, ours.bundle(d))
	img, root := must(m.pull()), ours.root(false, false)
	// On one machine, so that a verdict for one signer would show if it counted for the next.
	for _, c := range []struct {
		signer  run.Signer
		refusal string
	}{
		{run.Signer{IdentityPattern: "*@example.org", Issuer: issuer}, ""},
		{run.Signer{IdentityPattern: "i*@example.org", Issuer: issuer}, "expected SAN"},
		{run.Signer{IdentityPattern: "*@example.or", Issuer: issuer}, "expected SAN"},
		{run.Signer{IdentityPattern: "*@example.org", Issuer: "https://other.example"}, "expected issuer"},
		{run.Signer{Identity: "*@example.org", Issuer: issuer}, "expected SAN"}, // an identity is no pattern
	} {
		c.signer.TrustedRoot = root
		m.trust(c.signer)
		m.expect(img, c.refusal)
	}
	m.trust()
	for pattern, refusal := range map[string]string{"c*@example.org": "", "*@example.net": "expected SAN"} {
		m.write("policy.conf", fmt.Appendf(nil, "[Trust **]\nIdentityPattern=%s\nIssuer=%s\nTrustedRoot=%s\n", pattern, issuer, m.write("root", root)))
		m.expect(img, refusal)
	}
	if _, err := image.ParsePolicy("policy.conf", []byte("[Trust **]\nIdentityPattern=**\nIssuer=x\nTrustedRoot=/x\n")); err == nil {
		t.Error("a pattern for everybody was accepted")
	}
}
