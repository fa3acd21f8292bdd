package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/caddyserver/certmagic"
	"github.com/mholt/acmez/v3/acme"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

const (
	shop, wiki route.Host = "shop.example.org", "wiki.example.org"
	own                   = "clusterd ingress authority"
	month                 = 30 * 24 * time.Hour
)

func TestOwnAuthoritySignsEachRoutedHostOnce(t *testing.T) {
	r := newRig(t)
	names := []route.Host{shop, "*.apps.example.org"}
	for i := range 3 * ingress.BatchMax {
		names = append(names, route.Host(fmt.Sprintf("h%d.example.org", i)))
	}
	r.route(ingress.ACME{}, names...)
	a, b := r.proxy(t.TempDir()), r.proxy(t.TempDir())
	r.eventually("both have all", func() bool { return len(a.Expiries()) == len(names) && len(b.Expiries()) == len(names) })
	root, err := rpc.Do(t.Context(), r.operator, ingress.AuthorityCall, api.None{})
	r.must(err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(root.PEM))
	for _, name := range []route.Host{shop, "SHOP.example.org.", "a.apps.example.org", "h99.example.org"} {
		_, err := r.agreed(name, own, a, b).Verify(x509.VerifyOptions{Roots: roots, DNSName: string(name)})
		r.must(err)
	}
	r.must(rpc.Send(t.Context(), r.operator, ingress.SignCall,
		ingress.HostNames{Hosts: []route.Host{shop, "bank.example.com"}}))
	p, err := r.Fresh(t.Context())
	r.must(err)
	for rec := range p.View.Range(registry.Prefix(registry.CertificatesPrefix)) {
		if rec.Created != rec.Modified || strings.Contains(rec.Key, "bank") || bytes.Contains(rec.Value, []byte("PRIVATE KEY")) {
			t.Errorf("%s was written twice, has no route, or has a clear key", rec.Key)
		}
	}
	if calls := a.calls.Load(); calls > int64(len(names))/2 {
		t.Errorf("%d calls for %d hosts", calls, len(names))
	}
}

func TestServesFromItsDirectoryWhileTheRelayIsAway(t *testing.T) {
	r := newRig(t)
	r.route(ingress.ACME{}, shop, wiki)
	dir := filepath.Join(t.TempDir(), "certificates")
	first := r.proxy(dir)
	leaf := r.agreed(shop, own, first)
	has := func(name route.Host) bool {
		info, err := os.Stat(filepath.Join(dir, string(name)))
		return err == nil && info.Mode() == 0o600
	}
	r.eventually("both are saved", func() bool { return has(shop) && has(wiki) })
	r.route(ingress.ACME{}, shop)
	r.eventually("the one without a route is removed", func() bool { return !has(wiki) && first.leaf(wiki) == nil })
	first.stop()
	r.must(os.WriteFile(filepath.Join(dir, "damaged.example.org"), []byte("x"), 0o600))
	second := r.proxy(dir, away)
	r.eventually("it has tried the relay", func() bool { return second.calls.Load() > 3 })
	if !leaf.Equal(second.leaf(shop)) {
		t.Error("the certificate is not served after a restart")
	}
}

func TestStrangersCauseNoCall(t *testing.T) {
	r := newRig(t)
	r.route(ingress.ACME{}, shop)
	p := r.proxy(t.TempDir())
	r.agreed(shop, own, p)
	p.stop()
	before := p.calls.Load()
	for _, name := range []string{string(shop), "unknown.example.org", ""} {
		request := httptest.NewRequest("GET", challengePath+"token", nil)
		request.Host = name
		_, err := p.GetCertificate(&tls.ClientHelloInfo{ServerName: name, SupportedProtos: []string{ALPN}})
		if err == nil || p.HandleChallenge(httptest.NewRecorder(), request) || (p.leaf(route.Host(name)) != nil) != (name == string(shop)) {
			t.Errorf("%q: a challenge was answered, or the handshake is wrong", name)
		}
	}
	if calls := p.calls.Load() - before; calls > 2 { // those that were on their way at the stop
		t.Errorf("%d calls", calls)
	}
}

func TestOneOrderWhicheverMachineGetsTheChallenge(t *testing.T) {
	r := newRig(t)
	server, settings := r.pebble(month)
	bystander := r.proxy(t.TempDir(), passive)
	r.http01.Store(bystander)
	r.alpn01.Store(bystander)
	a, b := r.proxy(t.TempDir()), r.proxy(t.TempDir())
	r.route(settings, shop, wiki, "*.example.org")
	r.agreed(shop, "Pebble", a, b, bystander)
	r.agreed(wiki, "Pebble", a, b, bystander)
	if server.Orders() != 2 || server.Accounts() != 1 {
		t.Errorf("%d orders by %d accounts, want 2 by 1", server.Orders(), server.Accounts())
	}
	if problems := a.Problems(); len(problems) != 1 || !strings.Contains(problems["*.example.org"], "RouteCertificate=") {
		t.Errorf("problems: %v", problems)
	}
}

func TestEitherChallengeIsEnough(t *testing.T) {
	r := newRig(t)
	_, settings := r.pebble(month)
	bystander, _ := r.proxy(t.TempDir(), passive), r.proxy(t.TempDir())
	r.http01.Store(bystander)
	r.route(settings, shop)
	r.agreed(shop, "Pebble", bystander)
	r.http01.Store(nil)
	r.alpn01.Store(bystander)
	r.route(settings, wiki)
	r.agreed(wiki, "Pebble", bystander)
}

func TestFailedOrderWaitsWhileTheOldCertificateServes(t *testing.T) {
	r := newRig(t)
	server, settings := r.pebble(month)
	settings.Email = "ops@example.org"
	r.route(ingress.ACME{}, shop)
	a, b := r.proxy(t.TempDir()), r.proxy(t.TempDir())
	old := r.agreed(shop, own, a, b)
	r.route(settings, shop)
	r.eventually("both know why the order failed", func() bool {
		return strings.Contains(a.Problems()[shop], "port 80 or 443") && strings.Contains(b.Problems()[shop], "ingress retry")
	})
	late := r.proxy(t.TempDir())
	if !r.agreed(shop, own, a, b, late).Equal(old) || server.Orders() != 2 { // one for each kind of challenge
		t.Errorf("after %d orders, the old certificate is not served", server.Orders())
	}
	r.http01.Store(late)
	r.alpn01.Store(late)
	r.must(rpc.Send(t.Context(), r.operator, ingress.RetryCall, ingress.HostNames{}))
	ordered := r.agreed(shop, "Pebble", a, b, late)
	r.route(ingress.ACME{}, shop)
	r.agreed(shop, own, a, b)
	r.route(settings, shop)
	if !r.agreed(shop, "Pebble", a, b).Equal(ordered) || server.Orders() != 3 {
		t.Errorf("%d orders after going back and forth, want 3", server.Orders())
	}
}

func TestRenewalNamesTheOldCertificate(t *testing.T) {
	r := newRig(t)
	server, settings := r.pebble(month)
	p := r.proxy(t.TempDir())
	r.http01.Store(p)
	r.alpn01.Store(p)
	r.route(settings, shop)
	old := r.agreed(shop, "Pebble", p)
	r.eventually("the server's window is stored", func() bool {
		for rec := range r.Cached().View.Range(registry.Prefix(registry.CertificatesPrefix + "hosts/")) {
			c, _ := registry.Decode[registry.HostCertificate](rec)
			return c.GetWindowStartUnixMs() != 0
		}
		return false
	})
	r.renew(p, server)
	r.eventually("it is renewed", func() bool { return !old.Equal(p.leaf(shop)) })
	if server.Orders() != 2 || server.Replacements() != 1 {
		t.Errorf("%d orders with %d replacements, want 2 with 1", server.Orders(), server.Replacements())
	}
}

func TestLockOfADeadHolderEnds(t *testing.T) {
	r := newRig(t)
	server, settings := r.pebble(month)
	r.route(settings, shop)
	held, err := rpc.Do(t.Context(), r.operator, rpc.At(ingress.LockCall, string(shop)), ingress.Lock{})
	r.must(err)
	p := r.proxy(t.TempDir())
	for _, name := range []route.Host{shop, "unrouted.example.org"} {
		if l, err := p.tryLock(t.Context(), string(name)); held.ID == 0 || l != nil || err != nil {
			t.Fatalf("lock of %s: %v, %v", name, l, err)
		}
	}
	if renewed, err := call(t.Context(), p.Manager, rpc.At(ingress.LockCall, string(shop)), held); renewed.ID != 0 ||
		err != nil {
		t.Errorf("another machine has renewed the lock: %v", err)
	}
	r.http01.Store(p)
	r.alpn01.Store(p)
	if r.agreed(shop, "Pebble", p); server.Orders() != 1 {
		t.Errorf("%d orders", server.Orders())
	}
}

func TestSilentRegistryCausesNoOrder(t *testing.T) {
	r := newRig(t)
	server, settings := r.pebble(month)
	a := r.proxy(t.TempDir())
	r.http01.Store(a)
	r.alpn01.Store(a)
	r.route(settings, shop)
	r.agreed(shop, "Pebble", a)
	b := r.proxy(t.TempDir(), away)
	r.eventually("it has tried the relay", func() bool { return b.calls.Load() > 5 })
	b.away.Store(false)
	if r.agreed(shop, "Pebble", a, b); server.Orders() != 1 {
		t.Errorf("%d orders", server.Orders())
	}
}

// It makes no call: the issuers are only built.
func TestNoDefaultServerIsConfigured(t *testing.T) {
	m := New(Config{Dir: t.TempDir()})
	if newIssuer(m, ingress.ACME{}) != nil {
		t.Error("there is an issuer without a directory")
	}
	for _, directory := range []string{"https://127.0.0.1/dir", certmagic.DefaultACME.CA} {
		if i := newIssuer(m, ingress.ACME{Directory: directory}).acme; i.CA != directory || i.TestCA != "" {
			t.Errorf("%s: it would contact %q and %q", directory, i.CA, i.TestCA)
		}
	}
}

func TestFailureSaysHowLongToWait(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for want, err := range map[string]error{
		"true 26h0m0s": acme.Problem{Type: acme.ProblemTypeRateLimited, Detail: "too many certificates, retry after 2030-01-02 02:00:00 UTC: see the docs"},
		"true 1h0m0s":  acme.Problem{Type: acme.ProblemTypeRateLimited, Detail: "slow down"},
		"true 0s":      acme.Problem{Type: acme.ProblemTypeDNS},
		"false 0s":     errors.New("connection refused"),
	} {
		o := (&issuer{advice: portsAdvice}).failureOf(fmt.Errorf("obtain: %w", err), "", now)
		if got := fmt.Sprint(o.Refused, max(0, o.NotBefore.Sub(now))); got != want {
			t.Errorf("%v: got %s, want %s", err, got, want)
		}
	}
}
