package certs

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/pebble"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

const day = 24 * time.Hour

// renew sets the control machine's clock ahead until the shop's next order has begun.
func (r *rig) renew(p *proxy, server *pebble.Server) {
	locked := func() bool { _, ok := r.cache.Get(registry.OrderLocksPrefix + string(shop)); return ok }
	r.eventually("the last order has ended", func() bool { return !locked() })
	resume := server.Pause()
	r.ahead.Store(int64(month * 3 / 4))
	p.markStale(shop)
	r.eventually("the order has begun", locked)
	r.ahead.Store(0)
	resume()
}

// A new contact address is a new account, which may not replace the certificates of the old one.
func TestRenewalGoesOnIfTheServerRefusesToReplace(t *testing.T) {
	r := newRig(t)
	server, settings := r.pebble(month)
	p := r.proxy(t.TempDir())
	r.http01.Store(p)
	r.alpn01.Store(p)
	r.route(settings, shop)
	old := r.agreed(shop, "Pebble", p)
	settings.Email = "ops@example.org"
	r.route(settings, shop)
	r.renew(p, server)
	r.eventually("it is renewed", func() bool { return !old.Equal(p.leaf(shop)) })
}

// The server has a directory, and gives one answer to all else.
func TestFailingServerIsNotAskedAgainAtOnce(t *testing.T) {
	for _, c := range []struct {
		name         string
		status       int
		answer, says string
		least, most  time.Duration
	}{
		{"a rate limit", 429, `{"type": "urn:ietf:params:acme:error:rateLimited", "detail": "too many accounts"}`, "refused: too many accounts", 50 * time.Minute, time.Hour},
		{"overload", 503, `{"type": "urn:ietf:params:acme:error:rateLimited", "detail": "busy"}`, "has a fault: busy", 0, 15 * time.Minute},
		{"a bad address", 400, `{"type": "urn:ietf:params:acme:error:invalidContact", "detail": "no such domain"}`, "refused: no such domain", 0, 2 * time.Minute},
		{"a web page", 403, "<html>\n<b>\x1b[31mblocked", "did not finish", 0, 15 * time.Minute},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
				w.Header().Set("Replay-Nonce", "n")
				if req.Method != http.MethodPost {
					w.Header().Set("Content-Type", "application/json")
					fmt.Fprintf(w, `{"newNonce": "https://%s/n", "newAccount": "https://%[1]s/a", "newOrder": "https://%[1]s/o"}`, req.Host)
					return
				}
				if c.answer[0] == '{' {
					w.Header().Set("Content-Type", "application/problem+json")
				}
				w.WriteHeader(c.status)
				fmt.Fprint(w, c.answer)
			}))
			t.Cleanup(server.Close)
			r.route(ingress.ACME{Directory: server.URL + "/dir", Roots: string(pki.EncodeCertificate(server.Certificate()))}, shop)
			p := r.proxy(t.TempDir())
			r.eventually("the order has failed", func() bool { return p.Problems()[shop] != "" })
			answer, err := rpc.Do(t.Context(), r.operator, ingress.FetchCall, ingress.HostNames{Hosts: []route.Host{shop}})
			r.must(err)
			if s := answer.States[0]; !strings.Contains(s.Problem, c.says) || strings.ContainsAny(s.Problem, "\n\x1b") || s.In < c.least || s.In > c.most {
				t.Errorf("the next attempt is in %v: %q", s.In, s.Problem)
			}
		})
	}
}

func TestClockThatWasAheadLeavesNoCertificateOfTheFuture(t *testing.T) {
	r := newRig(t)
	r.route(ingress.ACME{}, shop)
	first := r.proxy(t.TempDir())
	good := r.agreed(shop, own, first)
	first.stop()
	r.ahead.Store(int64(400 * day))
	r.must(rpc.Send(t.Context(), r.operator, ingress.SignCall, ingress.HostNames{Hosts: []route.Host{shop}}))
	answer, err := rpc.Do(t.Context(), r.operator, ingress.FetchCall, ingress.HostNames{Hosts: []route.Host{shop}})
	r.must(err)
	if first.accept(answer.States[0]); !answer.States[0].Expires.After(good.NotAfter) || !good.Equal(first.leaf(shop)) {
		t.Errorf("a certificate that lasts until %v has replaced the valid one", answer.States[0].Expires)
	}
	r.ahead.Store(0)
	second := r.proxy(t.TempDir())
	r.eventually("a new proxy has a valid one", func() bool { leaf := second.leaf(shop); return leaf != nil && pki.ValidAt(leaf, time.Now()) })
}

func TestStateIsFetchedAgainWithoutNews(t *testing.T) {
	r := newRig(t)
	r.route(ingress.ACME{}, shop)
	p := r.proxy(t.TempDir(), func(p *proxy) { p.config.recheck = 50 * time.Millisecond })
	before := p.calls.Load()
	r.agreed(shop, own, p)
	r.eventually("it asks again and again", func() bool { return p.calls.Load() > before+20 })
}

func TestProxyNoticesAnExpiryByItself(t *testing.T) {
	now := time.Now()
	a, err := pki.NewAuthority("c1", "test", now.Add(-100*day))
	if err != nil {
		t.Fatal(err)
	}
	for left, want := range map[time.Duration]string{20 * day: "", 5 * day: "expires soon", -day: "has expired"} {
		cert, key, err := a.NewSiteCertificate(string(shop), now.Add(left-90*day), now.Add(left))
		if err != nil {
			t.Fatal(err)
		}
		m := New(Config{Dir: t.TempDir()})
		m.Update(&ingress.Table{Hosts: []ingress.Host{{Name: shop}}})
		m.serve(shop, slices.Concat(cert, key))
		_, err = m.GetCertificate(&tls.ClientHelloInfo{ServerName: string(shop)})
		if got := m.Problems()[shop]; err != nil || !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("with %v left: %q, %v", left, got, err)
		}
	}
}

// Two control machines whose clocks are months apart each find the other's certificate due.
func TestRenewalsByTheOwnAuthorityArePaced(t *testing.T) {
	m := New(Config{Dir: t.TempDir()})
	m.Update(&ingress.Table{Hosts: []ingress.Host{{Name: shop}}})
	for ago, want := range map[time.Duration]int{0: 0, 2 * signPause: 1} {
		m.edit(shop, func(h *host) { h.stale, h.signedAt = false, time.Now().Add(-ago) })
		m.accept(ingress.HostState{Host: shop, Current: true, Next: ingress.StepSign})
		if names, _ := m.dueFor(1, ingress.StepSign); len(names) != want {
			t.Errorf("%v after a renewal, these are due: %v", ago, names)
		}
	}
}

func TestRefusalNamesBothChallengesAndTheDeadRecord(t *testing.T) {
	r := newRig(t)
	for name, address := range map[string]string{"called": "127.0.0.23", "other": "127.0.0.2"} {
		dead := version.Current.MarkMachine(&registry.Machine{Hostname: name, Address: address})
		r.put(registry.MachineKey(registry.MachineID(name)), dead)
	}
	_, settings := r.pebbleFor("127.0.0.23", month)
	p := r.proxy(t.TempDir())
	r.route(settings, shop)
	r.eventually("the order has failed", func() bool { return p.Problems()[shop] != "" })
	problem := p.Problems()[shop]
	record := "called is silent, so remove the DNS record " + string(shop) + " A 127.0.0.23;"
	for _, want := range []string{"HTTP-01: ", "TLS-ALPN-01: ", "DNS record", record} {
		if strings.Count(problem, want) != 1 {
			t.Errorf("want %q once in: %s", want, problem)
		}
	}
}
