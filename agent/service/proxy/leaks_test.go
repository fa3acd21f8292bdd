package proxy

import (
	"bufio"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// The program goes on believing these headers while its access rule can't be applied.
func TestRefusedRouteStillReservesItsIdentityHeaders(t *testing.T) {
	r := newRig(t)
	program := r.witness("shop")
	to := []ingress.Instance{program.Instance}
	for _, c := range []struct {
		route ingress.Route
		left  string
	}{
		{ingress.Route{Refused: "a lost allow=", Guards: "allow=none"}, "Remote-Groups=own Remote-User=own X-Team=own"},
		{ingress.Route{Refused: "a missing secret", Guards: "password=admins"}, "Remote-Groups=own X-Team=own"},
		{ingress.Route{Refused: "a restore", Guards: "auth=/a"}, "X-Team=own"},
		{ingress.Route{Refused: "a restore", Guards: "auth=/a auth-headers=X-Id,X-Team"}, ""},
		{ingress.Route{Refused: "an update", Guards: "auth=/a and auth=/b auth-headers=X-Te*", Auth: route.Auth{URL: "/a"}}, ""},
	} {
		r.options = options{"shop.test/admin": c.route}
		r.route(routes{"shop.test": to, "shop.test/admin": to, "alias.test": to})
		for _, host := range []string{"shop.test", "alias.test"} {
			r.raw(r.secure, host, "/", "Remote-User: own", "Remote-Groups: own", "X-Team: own")
			r.want(c.route.Guards+": "+headersWith(r.onlyRequest(program), "=own"), c.route.Guards+": "+c.left)
		}
	}
}

// Rails and Spring read /admin.json as /admin, and web servers read /admin as /admin.php.
func TestGuardCoversItsPathWithAnExtension(t *testing.T) {
	r := newRig(t)
	site, admin := []ingress.Instance{r.named("site")}, []ingress.Instance{r.named("admin")}
	all := routes{"shop.test": site, "shop.test/admin": admin, "shop.test/admin.css": site, "shop.test/oauth2": {r.instance("auth", sessions)}}
	type rules = ingress.Route
	password := rules{Passwords: ann}
	for _, c := range []struct {
		site, admin          rules
		path, stranger, user string
	}{
		{rules{}, password, "/admin.json", "401", "200 site"},
		{rules{}, password, "/admin.php/users", "401", "200 site"},
		{rules{}, password, "/ADMIN%2ejson", "401", "200 site"},
		{rules{}, password, "/admin.css", "200 site", "200 site"},
		{rules{}, password, "/admins.json", "200 site", "200 site"},
		{rules{}, password, "/js/admin.js", "200 site", "200 site"},
		{rules{}, rules{Auth: route.Auth{URL: "/oauth2/auth"}}, "/admin.json", "401", "200 site"},
		{rules{}, rules{Refused: "no secret"}, "/admin.json", "503", "503"},
		{password, rules{}, "/admin.json", "401", "200 site"},
		{password, password, "/admin.json", "401", "200 site"},
		{rules{Allow: loopback}, rules{Allow: loopback, Passwords: ann}, "/admin.json", "401", "200 site"},
		// One guard must not take the place of another.
		{rules{Allow: office}, password, "/admin.json", "400", "400"},
		{password, rules{Allow: loopback}, "/admin.json", "400", "400"},
		{rules{Auth: sso}, password, "/admin.json", "400", "400"},
		{rules{Refused: "no secret"}, password, "/admin.json", "400", "400"},
	} {
		r.options = options{"shop.test": c.site, "shop.test/admin": c.admin}
		r.route(all)
		stranger, user := r.raw(r.secure, "shop.test", c.path), r.raw(r.secure, "shop.test", c.path, asAnn, signedIn)
		if !strings.HasPrefix(stranger, c.stranger) || !strings.HasPrefix(user, c.user) {
			t.Errorf("%s: a stranger gets %.20q and a user %.20q, want %s and %s", c.path, stranger, user, c.stranger, c.user)
		}
	}
}

// A CDN would hand a stored answer to callers whom no access rule has seen.
func TestProxyInFrontMayNotStoreGuardedAnswers(t *testing.T) {
	r := newRig(t)
	r.options = options{"shop.test": {Allow: append(networks("127.0.0.1/32"), office...)}}
	caching := func(host string) string {
		res, err := http.ReadResponse(bufio.NewReader(r.dial(r.secure, "GET /a.pdf HTTP/1.1\r\nHost: "+host+"\r\n"+fromOffice+"\r\n\r\n")), nil)
		r.check(err)
		return strings.Replace(headersWith(&http.Request{Header: res.Header}, "control"), "=", ": ", 1)
	}
	for sent, want := range map[string]string{
		"":                                     "private",
		"Cache-Control: Public, max-age=60":    "private, max-age=60",
		"Cache-Control: s-maxage=9, immutable": "private, immutable",
		"Cache-Control: no-store, private":     "private, no-store",
		`Cache-Control: private="Set-Cookie"`:  "private",
		"Cdn-Cache-Control: max-age=60":        "private",
		"Surrogate-Control: max-age=60":        "private",
	} {
		to := []ingress.Instance{r.answering("200 OK", sent)}
		r.trusted = loopback
		r.route(routes{"shop.test": to, "open.test": to})
		r.want(caching("shop.test"), "Cache-Control: "+want)
		r.want(caching("open.test"), sent)
		r.trusted = nil
		r.shop(to...)
		r.want(caching("shop.test"), sent)
	}
}

func TestWildcardDoesNotAnswerForAnOutsideService(t *testing.T) {
	r := newRig(t)
	// It does what a wildcard in DNS does to the service's name.
	back := httptest.NewServer(&httputil.ReverseProxy{Transport: r.h1.Transport, Rewrite: func(p *httputil.ProxyRequest) {
		p.SetURL(&url.URL{Scheme: "https", Host: "sso.sites.test"})
	}})
	defer back.Close()
	r.options = options{"shop.test": {Auth: route.Auth{URL: back.URL}}}
	all := routes{"shop.test": {r.named("shop")}, "*.sites.test": {r.named("any")}}
	r.route(all)
	r.wantRefusal(r.raw(r.secure, "shop.test", "/"), unknownRoute)

	all["sso.sites.test"] = []ingress.Instance{r.instance("auth", sessions)}
	r.route(all)
	r.want(r.raw(r.secure, "shop.test", "/"), "401 sign in")
	r.want(r.raw(r.secure, "shop.test", "/", signedIn), "200 shop /")
}

func TestRemovedServiceIsNotReplacedByWhateverHasItsName(t *testing.T) {
	plain, secure := httptest.NewServer(says("parked")), httptest.NewTLSServer(says("parked"))
	t.Cleanup(plain.Close)
	t.Cleanup(secure.Close)
	r := newRig(t, func(p *Proxy) {
		outside := &rig{T: t, plain: plain.Listener.Addr().String(), secure: secure.Listener.Addr().String()}
		p.outside.DialContext = outside.client(false).Transport.(*http.Transport).DialContext
	})
	for address, want := range map[string]string{"http://auth.test/": cannotDecide, "https://auth.test/": cannotDecide, "http://auth.test:80/": "200 shop /"} {
		r.options = options{"shop.test": {Auth: route.Auth{URL: address}}}
		r.shop(r.named("shop"))
		r.want(address+r.raw(r.secure, "shop.test", "/"), address+want)
	}
}

func TestBodiesOfServicesAdmitAndThoseOfPortalsDoNot(t *testing.T) {
	r := newRig(t)
	shop := r.named("shop")
	r.options = options{"shop.test": {Auth: sso}}
	for body, admits := range map[string]bool{
		"":              true,
		"200 OK":        true,
		"Authenticated": true,
		`{"status":200,"message":"Authenticated"}`:   true,
		`{"name":"<html>"}`:                          true,
		`<?xml version="1.0"?><user>ann</user>`:      true,
		"\ufeff<!DOCTYPE html><title>Portal</title>": false,
		"<!--\nLicense\n--><html>":                   false,
		`<?xml version="1.0"?><html>`:                false,
		"<HTML\nlang=en>":                            false,
	} {
		r.route(routes{"shop.test": {shop}, "auth.test": {r.answering("200 OK", "", body)}})
		r.want(body+r.raw(r.secure, "shop.test", "/"), body+map[bool]string{true: "200 shop /", false: cannotDecide}[admits])
	}
}

// https://github.com/traefik/traefik/issues/11313 and https://github.com/traefik/traefik/pull/3900
func TestRedirectOfTheServiceStaysRelativeAndLosesHopHeaders(t *testing.T) {
	r := newRig(t)
	r.options = options{"shop.test": {Auth: sso}}
	r.route(routes{"shop.test": {r.named("shop")}, "auth.test": {r.answering("302 Found", "Location: /login", "Connection: X-Hop", "X-Hop: hop", "Keep-Alive: hop")}})
	for _, client := range []*http.Client{r.h1, r.h2} {
		res, err := client.Get("https://shop.test/")
		r.check(err)
		r.want(describe(res, nil)+headersWith(&http.Request{Header: res.Header}, "hop"), "302 /login")
	}
}

func TestNoMethodIsExemptFromAGuard(t *testing.T) {
	r := newRig(t)
	program := r.witness("shop")
	for _, guarded := range []ingress.Route{{Allow: office}, {Passwords: ann}, {Auth: sso}} {
		r.options = options{"shop.test": guarded}
		r.route(routes{"shop.test": {program.Instance}, "auth.test": {r.instance("auth", sessions)}})
		for method := range strings.FieldsSeq("HEAD POST OPTIONS TRACE PROPFIND get") {
			request := method + " /.well-known/acme-challenge/x HTTP/1.1\r\nHost: shop.test\r\nAccess-Control-Request-Method: GET\r\n\r\n"
			r.wantOnce(headerOn(r.dial(r.secure, request)), "HTTP/1.1 40")
		}
		r.want(fmt.Sprint(program.received()), "[]")
	}
}
