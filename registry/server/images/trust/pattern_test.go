package trust

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/run"
)

func TestPatternsOfIdentities(t *testing.T) {
	root := []byte(`{"mediaType":"application/vnd.dev.sigstore.trustedroot+json","certificateAuthorities":[{}]}`)
	for _, c := range []struct{ identity, pattern, refusal string }{
		{"", "*@example.org", ""},
		{"", "https://git.example/acme/**", ""},
		{"", "https://git.example/acme/shop/.github/workflows/*.yml@refs/tags/v1.*", ""},
		{"ci@example.org", "*@example.org", "not both"},
		{"", "*", "strangers"},
		{"", "**", "strangers"},
		{"", "**@example.org", "strangers"},
		{"", "ci@*example.org", "strangers"},
		{"", "https://git.example/**", "strangers"},
		{"", "https://git.example/acme*/shop", "strangers"},
		{"", "**/acme/shop/release.yml@refs/tags/v1", "strangers"},
		{"", "^https://git.example/acme/", "not a regular expression"},
		{"", "https://git.example/acme/.*", "not a regular expression"},
		{"", "\x1b*@example.org", "control character"},
	} {
		record := &registry.ImageTrust{}
		signer := run.Signer{Identity: c.identity, IdentityPattern: c.pattern, Issuer: "https://login.example", TrustedRoot: root}
		err := add(record, "**/**", signer)
		if c.refusal != "" {
			if api.ExitCode(err) != api.ExitUsage || !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("%q: got %v, want %q", c.pattern, err, c.refusal)
			}
			continue
		}
		if err != nil || record.List()[0].Signer.ID() != signer.ID() {
			t.Fatalf("%q: stored as %v: %v", c.pattern, record, err)
		}
		if err := remove(record, "**/**", signer.ShortID()); err != nil {
			t.Errorf("%q: %v", c.pattern, err)
		}
	}
}
