package accessrule

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/service/proxy/passwords"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

var annWith = map[string]string{
	"test":     "ann:{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M=",
	"password": "ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=",
}

// proofs are what an access rule asks for, or what a visitor has. Each may be empty.
type proofs struct{ address, password, session string }

func allProofs() (all []proofs) {
	for _, address := range []string{"", "192.0.2.7", "2001:db8::7"} {
		for _, password := range []string{"", "test", "password"} {
			for _, session := range []string{"", "/staff", "/admins"} {
				all = append(all, proofs{address, password, session})
			}
		}
	}
	return all
}

func (p proofs) client() netip.Addr {
	address, _ := netip.ParseAddr(p.address)
	return address
}

func (p proofs) route() ingress.Route {
	r := ingress.Route{Passwords: annWith[p.password], Auth: route.Auth{URL: p.session}}
	if p.address != "" {
		r.Allow = []netip.Prefix{netip.PrefixFrom(p.client(), p.client().BitLen())}
	}
	return r
}

// verdictOn is the manual's rule: all access rules must pass, in the order allow=, password=, auth=.
func (p proofs) verdictOn(visitor proofs) string {
	switch {
	case p.address != "" && p.address != visitor.address:
		return "403 allow"
	case p.password != "" && p.password != visitor.password:
		return "401 password"
	case p.session != "" && p.session != visitor.session:
		return "403 auth"
	}
	return "passes"
}

// visit also reports whether the authentication service has seen the request.
func (p proofs) visit(g *Checker) (pass *Pass, verdict string, asked bool) {
	if g == nil {
		return nil, "passes", false
	}
	in := httptest.NewRequest("GET", "/", nil)
	in.Header.Set("Cookie", p.session)
	if p.password != "" {
		in.SetBasicAuth("ann", p.password)
	}
	pass, denied := g.Admit(Request{In: in, Host: "shop.test", Client: p.client()}, passwords.NewChecker(), func(out *http.Request) (*http.Response, error) {
		asked = true
		if out.URL.Path != out.Header.Get("Cookie") {
			return &http.Response{StatusCode: http.StatusForbidden, Body: http.NoBody}, nil
		}
		return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
	})
	if denied != nil {
		return pass, fmt.Sprint(denied.Status, " ", denied.Reason), asked
	}
	return pass, "passes", asked
}

func TestGuardsAreCheckedInOrder(t *testing.T) {
	for _, required := range allProofs() {
		g := New(required.route(), nil)
		for _, visitor := range allProofs() {
			reachesService := required.session != "" && proofs{required.address, required.password, ""}.verdictOn(visitor) == "passes"
			if _, got, asked := visitor.visit(g); got != required.verdictOn(visitor) || asked != reachesService {
				t.Errorf("%q at %q: %s, and the service was asked: %t", visitor, required, got, asked)
			}
		}
	}
}

func TestStreamOutlastsAChangeOnlyWithWhatItHasProved(t *testing.T) {
	for _, before := range allProofs() {
		old := New(before.route(), nil)
		for _, visitor := range allProofs() {
			if before.verdictOn(visitor) != "passes" {
				continue
			}
			pass, _, _ := visitor.visit(old)
			proved := proofs{visitor.address, before.password, before.session}
			for _, after := range allProofs() {
				got := New(after.route(), old).Honors(visitor.client(), nil, pass)
				if got != (after.verdictOn(proved) == "passes") {
					t.Errorf("%q, when %q becomes %q: it goes on: %t", visitor, before, after, got)
				}
			}
		}
	}
}

func TestGuardIncludesAnotherIfItAdmitsNobodyElse(t *testing.T) {
	for _, a := range allProofs() {
		for _, b := range allProofs() {
			want := true
			for _, visitor := range allProofs() {
				if a.verdictOn(visitor) == "passes" && b.verdictOn(visitor) != "passes" {
					want = false
				}
			}
			if got := New(a.route(), nil).Includes(New(b.route(), nil)); got != want {
				t.Errorf("%q includes %q: %t", a, b, got)
			}
		}
	}
}

func TestGuardThatCannotDecideEndsEveryPass(t *testing.T) {
	visitor := proofs{"192.0.2.7", "test", "/staff"}
	old := New(visitor.route(), nil)
	pass, _, _ := visitor.visit(old)
	for name, edit := range map[string]func(*ingress.Route){
		"the table refuses it":       func(r *ingress.Route) { r.Refused = "a restore has undone it" },
		"another user's line is bad": func(r *ingress.Route) { r.Passwords += "\nbob:plain" },
		"no user is left":            func(r *ingress.Route) { r.Passwords = "# " + r.Passwords },
		"a guard of a later release": func(r *ingress.Route) { *r = ingress.Route{Guards: "passkey=yes"} },
	} {
		r := visitor.route()
		edit(&r)
		g := New(r, old)
		if _, got, _ := visitor.visit(g); got != "503 unavailable" {
			t.Errorf("%s: a new request: %s", name, got)
		}
		if g.Honors(visitor.client(), nil, pass) || old.Includes(g) {
			t.Errorf("%s: the earlier guard stands in for it", name)
		}
	}
}

func TestLimitsOfTheServicesStatusAndBody(t *testing.T) {
	statusFor := func(status, bodyBytes int) int {
		denied := admit(httptest.NewRequest("GET", "/", nil), func(*http.Request) (*http.Response, error) {
			return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(strings.Repeat("x", bodyBytes)))}, nil
		})
		if denied == nil {
			return 0
		}
		return denied.Status
	}
	for status, want := range map[int]int{199: 503, 200: 0, 299: 0, 300: 300, 499: 499, 500: 503, 999: 503} {
		if fits, beyond := statusFor(status, 256<<10), statusFor(status, 256<<10+1); fits != want || beyond != 503 {
			t.Errorf("%d gives %d, and with one more byte %d", status, fits, beyond)
		}
	}
}
