package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/pki"
)

func TestBadValuesDoNotDisplaceAGoodCertificate(t *testing.T) {
	r := newFrontendRig(t)
	site := func(host string, lasts time.Duration) []byte {
		cert, key, err := r.authority.NewSiteCertificate(host, r.clock.now(), r.clock.now().Add(lasts))
		must(t, err)
		return append(cert, key...)
	}
	for _, step := range []struct {
		name  string
		value []byte
		kept  string
	}{
		{"good for both hosts", site("*.shop.example", time.Hour), "[1]"},
		{"no certificate", []byte("oops"), "[2 1]"},
		{"another host's", site("blog.example", time.Hour), "[3 2 1]"},
		{"expired", site("*.shop.example", -time.Minute), "[4 3 1]"},
		{"good for one host", site("a.shop.example", time.Hour), "[5 4 1]"},
		{"bad", []byte("again"), "[6 5 1]"},
		{"each host keeps its own", []byte("and again"), "[7 6 5 1]"},
		{"corrected", site("*.shop.example", time.Hour), "[8 7 5 1]"},
		{"renewed", site("*.shop.example", time.Hour), "[9 8]"},
	} {
		must(t, api.SetSecretsCall.Send(r.ctx, r.client, api.SecretValues{Secrets: []api.SecretValue{{Name: "tls", Text: step.value}}}))
		r.mustApplyAll(intoSet("shop", "web.service", fronted("shop", "Route=a.shop.example b.shop.example\nRouteCertificate=tls")))
		must(t, r.cache.Fresh(r.ctx))
		if got := fmt.Sprint(registry.Lookup[registry.Secret](r.cache.View(), registry.SecretKey("tls")).Kept); got != step.kept {
			t.Errorf("%s: the revisions %s are kept, want %s", step.name, got, step.kept)
		}
	}
}

func TestLimitOfTheIngressAuthority(t *testing.T) {
	r := newFrontendRig(t)
	r.put(registry.IngressKey, &registry.Ingress{})
	r.mustApplyAll(intoSet("shop", "web.service", fronted("shop", "Route=www.shop.example")))
	var last ingress.Authority
	for _, step := range []struct{ domains, answer, limit string }{
		{"blog.example", "1 web.service:6: www.shop.example would lose its certificate", ""},
		{"Shop.Example. internal internal", "0", "internal shop.example"},
		{"internal shop.example", "0", "internal shop.example"},
		{"*.shop.example", "2", "internal shop.example"},
		{".example", "2", "internal shop.example"},
		{"192.0.2.1", "2", "internal shop.example"},
		{strings.Repeat("example ", ingress.DomainsMax+1), "2", "internal shop.example"},
		{"", "0", ""},
	} {
		r.wantBeginning(step.domains, exitAndError(rpc.Do(r.ctx, r.client, ingress.LimitAuthorityCall,
			ingress.Domains{Domains: strings.Fields(step.domains)})), step.answer)
		now, err := rpc.Do(r.ctx, r.client, ingress.AuthorityCall, api.None{})
		must(t, err)
		root, err := pki.ParseCertificate([]byte(now.PEM))
		must(t, err)
		if got := strings.Join(root.PermittedDNSDomains, " "); got != step.limit {
			t.Errorf("%s: the root is for %q", step.domains, got)
		}
		if last.PEM != "" && slices.Equal(last.Domains, now.Domains) && last.PEM != now.PEM {
			t.Errorf("%s: the same limit has a new root", step.domains)
		}
		last = now
	}
}

func TestPlanWarnsOfARouteOutsideTheLimit(t *testing.T) {
	r := newFrontendRig(t)
	r.setCertificate("", "tls")
	r.mustApplyAll(intoSet("shop", "own.service", fronted("shop", "Route=own.example.org\nRouteCertificate=tls")))
	r.mustApplyAll(intoSet("shop", "earlier.service", fronted("shop", "Route=earlier.example.org")))
	must(t, rpc.Send(r.ctx, r.client, ingress.LimitAuthorityCall, ingress.Domains{Domains: []string{"internal"}}))
	const public = "https://acme.test/?api.letsencrypt.org"
	for _, c := range []struct {
		directory, lines string
		warnings         int
	}{
		{"", "Route=a.internal", 0},
		{"", "Route=a.example.org a.example.org/b", 1},
		{"", "Route=a.example.org\nRouteCertificate=tls", 0},
		{"", "Route=own.example.org/api", 0},
		{public, "Route=a.example.org", 0},
		{public, "Route=a.lan", 1},
		{"https://acme.test/", "Route=a.lan", 0},
	} {
		r.put(registry.IngressKey, &registry.Ingress{AcmeDirectory: c.directory})
		plan := intoSet("shop", "web.service", fronted("shop", c.lines))
		applied, err := api.DryRunApplyCall.Do(r.ctx, r.client, plan)
		must(t, err)
		if strings.Count(fmt.Sprint(applied.Notes), "gets no certificate") != c.warnings {
			t.Errorf("%q with %q: the notes are %q", c.lines, c.directory, applied.Notes)
		}
	}
}
