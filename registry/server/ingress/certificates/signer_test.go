package certificates

import (
	"crypto/x509"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/signing"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

func TestWhoSigns(t *testing.T) {
	const (
		public  = "https://acme-v02.api.letsencrypt.org/directory"
		staging = "https://acme-staging-v02.api.letsencrypt.org/directory"
		private = "https://ca.internal/directory"
	)
	a, view := newAuthority(t), viewOf(t, nil)
	for _, c := range []struct {
		directory, hosts string
		cluster          bool
		want             ingress.Step
	}{
		{public, "a.internal a.local a.localhost a.lan a.b.corp a.test a.homelab a.home.arpa *.a.internal wiki app", false, ingress.StepSign},
		{staging, "a.internal", false, ingress.StepSign},
		{public, "example.org internal.example.org a.co.uk a.co.za a.github.io a.duckdns.org a.b.ck a.xn--p1ai a.dev", false, ingress.StepOrder},
		{public, "a.amazonaws.com compute.amazonaws.com a.westeurope.cloudapp.azure.com a.vps.ovh.net a.ovh.net a.fastly.net a.ts.net a.nip.io", false, ingress.StepOrder},
		{public, "a.onion a.home a.invalid a.example", false, ingress.StepSign},
		{private, "a.internal wiki example.org", false, ingress.StepOrder},
		{public, "example.org *.example.org", true, ingress.StepSign},
		{private, "a.internal", true, ingress.StepSign},
		{"", "a.internal example.org", false, ingress.StepSign},
	} {
		r := NewReader(view, a, &ingress.Table{ACME: ingress.ACME{Directory: c.directory}}, epoch())
		for name := range strings.FieldsSeq(c.hosts) {
			s := r.state(ingress.Host{Name: route.Host(name), ClusterCertificate: c.cluster})
			if s.Next != c.want {
				t.Errorf("%s with %q: the step is %q, want %q", name, c.directory, s.Next, c.want)
			}
			if s.Source.Directory != c.directory {
				t.Errorf("%s with %q: a proxy would ignore a state for %v", name, c.directory, s.Source)
			}
		}
	}
}

func TestSweepFollowsTheSigner(t *testing.T) {
	table := &ingress.Table{ACME: ingress.ACME{Directory: "https://acme.test/"}, Hosts: []ingress.Host{{Name: "a.test", ClusterCertificate: true}}}
	expired, ordered := registry.Encode(&registry.HostCertificate{}), hostKey("a.test", table.ACME.Directory)
	view := viewOf(t, []registry.Op{{Key: hostKey("a.test", ""), Value: expired}, {Key: ordered, Value: expired}})
	if _, ops, _ := planSweep(NewReader(view, nil, table, epoch())); len(ops) != 1 || ops[0].Delete.From != ordered {
		t.Errorf("it deletes %v", ops)
	}
}

func TestLimitAgreesWithClients(t *testing.T) {
	limit, before := signing.Limit{"example.org", "internal"}, newAuthority(t)
	after, err := before.LimitedTo(limit)
	must(t, err)
	accepts := func(root *pki.Authority, cert []byte) bool {
		leaf, err := pki.ParseCertificate(cert)
		must(t, err)
		roots := x509.NewCertPool()
		roots.AddCert(root.Certificate)
		_, err = leaf.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: epoch()})
		return err == nil
	}
	for host, want := range map[string]bool{
		"example.org": true, "a.b.example.org": true, "*.example.org": true, "a.internal": true,
		"myexample.org": false, "example.org.example.net": false, "org": false, "192.0.2.1": false, "2001:db8::1": false,
	} {
		if limit.Permits(route.Host(host)) != want {
			t.Errorf("%s: permitted is %t", host, !want)
		}
		for _, signer := range []*pki.Authority{before, after} {
			cert, _, err := signer.NewCertificate(pki.Identity{Cluster: "c1", Role: pki.Machine, Name: "m"}, []string{host}, epoch())
			must(t, err)
			if old, limited := accepts(before, cert), accepts(after, cert); !old || limited != want {
				t.Errorf("%s: accepted with the old root: %t, with the limited one: %t", host, old, limited)
			}
		}
	}
}

// A backup from before the first use has no authority, and so no limit.
func TestLimitedRootOutlastsARestore(t *testing.T) {
	cluster := newAuthority(t)
	first, err := cluster.DeriveAuthority("c1", "ingress", epoch())
	must(t, err)
	installed, err := first.LimitedTo([]string{"internal"})
	must(t, err)
	roots := x509.NewCertPool()
	roots.AddCert(installed.Certificate)

	now := epoch().AddDate(1, 0, 0)
	restored, err := cluster.DeriveAuthority("c1", "ingress", now)
	must(t, err)
	// Whoever has the key can also send a root without the limit along.
	sent := x509.NewCertPool()
	sent.AddCert(restored.Certificate)
	for host, want := range map[string]bool{"wiki.internal": true, "bank.example": false} {
		text, _, err := restored.NewSiteCertificate(host, now, now.Add(OwnLifetime))
		must(t, err)
		leaf, err := pki.ParseCertificate(text)
		must(t, err)
		if _, err := leaf.Verify(x509.VerifyOptions{DNSName: host, Roots: roots, Intermediates: sent, CurrentTime: now}); (err == nil) != want {
			t.Errorf("%s: a client with the limited root says %v", host, err)
		}
	}
}
