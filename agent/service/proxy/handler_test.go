package proxy

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
)

func TestRequestsFindTheirRoutes(t *testing.T) {
	r := newRig(t)
	r.wantRefusal(r.raw(r.plain, "127.0.0.1", "/"), noTable)
	r.route(routes{
		"shop.test": {r.named("shop")}, "shop.test/api": {r.named("api")}, "shop.test/api/v2": {r.named("v2")},
		"*.sites.test": {r.named("wild")}, "one.sites.test/only": {r.named("one")},
	})
	for _, c := range []struct{ host, target, want string }{
		{"shop.test", "/", "shop"},
		{"SHOP.Test.:8443", "/apiary", "shop"},
		{"shop.test", "/api", "api"},
		{"shop.test", "/%61pi/", "api"},
		{"shop.test", "/api/v2/x?a=1;b=%zz", "v2"},
		{"shop.test", "/api/group%2Fproject/{x}|y", "api"},
		{"shop.test", "/api/a//b;c/./d", "api"},
		{"a.sites.test", "/a/../b", "wild"},
		{"a.sites.test", "//a", "wild"},
		{"one.sites.test", "/only/x", "one"},
		{"one.sites.test", "/other", "404"},
		{"a.b.sites.test", "/", "404"},
		{"sites.test", "/", "404"},
		{"*.sites.test", "/", "404"},
		{"other.test", "/", "404"},
		{"shop.test", "/api/../x", "400"},
		{"shop.test", "/x/%2e%2E/api", "400"},
		{"shop.test", "/api/..%2fx", "400"},
		{"shop.test", "/api/..;/x", "400"},
		{"shop.test", `/api/..\x`, "400"},
		{"shop.test", "/api%2Fv2", "400"},
		{"shop.test", "//api", "400"},
		{"shop.test", "/./api", "400"},
		{"shop.test", "/api;x/y", "400"},
		{"one.sites.test", "/only/../admin", "400"},
		{"shop.test", "*", "400"},
	} {
		got := r.raw(r.secure, c.host, c.target)
		if got != "200 "+c.want+" "+c.target && got[:3] != c.want {
			t.Errorf("%s %s: got %q, want %s", c.host, c.target, got, c.want)
		}
	}
	r.want(call(r.h2, "POST", "https://shop.test/api/a%2Fb?q", "body"), "200 api /api/a%2Fb?q body")
}

func FuzzPathStaysInItsRoute(f *testing.F) {
	f.Add("/api/%2e%2e/x")
	f.Add("/.//api/x")
	targets := []*target{{path: "/api", loosePath: "/api"}, {path: "/", loosePath: "/"}}
	f.Fuzz(func(t *testing.T, text string) {
		u, err := url.ParseRequestURI("/" + strings.TrimPrefix(text, "/"))
		if err != nil {
			return
		}
		if found, refused := match(targets, u); refused == nil && (found.path == "/api") != covers("/api", path.Clean(u.Path)) {
			t.Fatalf("%q goes to %s, and its program may read it as %s", text, found.path, path.Clean(u.Path))
		}
	})
}

func TestPlainHTTPIsRedirected(t *testing.T) {
	r := newRig(t)
	all := routes{"shop.test": {r.named("shop")}, "*.sites.test": {}}
	r.route(all)
	for _, c := range []struct{ host, target, want string }{
		{"Shop.test:80", "/a%2Fb?q=1", "308 https://shop.test/a%2Fb?q=1"},
		{"shop.test", "//other.test/", "308 https://shop.test//other.test/"},
		{"shop.test:other.test", "/", "308 https://shop.test/"},
		{"a.sites.test", "/", "308 https://a.sites.test/"},
		{"a;b.sites.test", "/", "404 no such route"},
		{"other.test", "/", "404 no such route"},
		{"shop.test", "http://other.test/", "404 no such route"},
		{"shop.test", "/.well-known/acme-challenge/token", "200 proof"},
		{"127.0.0.1:80", "/up", "200 ok"},
		{"[::1]", "/", "200 ok"},
	} {
		r.want(r.raw(r.plain, c.host, c.target, "X-Forwarded-Proto: https"), c.want)
	}
	r.want(answerOn(r.dial(r.plain, "OPTIONS / HTTP/1.0\r\n\r\n")), "200 ok")

	r.trusted = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
	r.route(all)
	r.want(r.raw(r.plain, "shop.test", "/", "X-Forwarded-Proto: https"), "200 shop /")
	r.want(r.raw(r.plain, "shop.test", "/", "Forwarded: for=192.0.2.1;proto=https"), "200 shop /")
	r.want(r.raw(r.plain, "shop.test", "/", "X-Forwarded-Proto: http"), "308 https://shop.test/")
}

func TestForwardingHeadersCountOnlyFromTrustedProxies(t *testing.T) {
	r := newRig(t)
	echo := r.instance("echo", func(w http.ResponseWriter, req *http.Request) {
		for _, name := range slices.Sorted(maps.Keys(req.Header)) {
			fmt.Fprintf(w, "%s=%s ", name, strings.Join(req.Header[name], "&"))
		}
	})
	r.shop(echo)
	claims := []string{
		"X-Forwarded-For: 198.51.100.1, 192.0.2.7", "X-Forwarded-For: 10.0.0.1", "X-Real-IP: 198.51.100.2", "X_Forwarded_For: 198.51.100.3",
		"x_real-ip: 198.51.100.4", "Forwarded: for=192.0.2.7", "X-Forwarded-Host: front.test", "X-Forwarded-Port: 8443",
		"Connection: X-Real-IP, Upgrade", "Upgrade: h2c",
	}
	r.want(r.raw(r.secure, "shop.test", "/", claims...),
		"200 Via=1.1 clusterd X-Forwarded-For=127.0.0.1 X-Forwarded-Host=shop.test X-Forwarded-Proto=https X-Real-Ip=127.0.0.1")
	r.trusted = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("10.0.0.0/8")}
	r.shop(echo)
	r.want(r.raw(r.secure, "shop.test", "/", claims...), "200 Forwarded=for=192.0.2.7, for=127.0.0.1 Via=1.1 clusterd X-Forwarded-For=198.51.100.1, 192.0.2.7, 10.0.0.1, 127.0.0.1 "+
		"X-Forwarded-Host=front.test X-Forwarded-Port=8443 X-Forwarded-Proto=https X-Real-Ip=192.0.2.7")
}

func TestSlowAndLargeRequestsAreEnded(t *testing.T) {
	r := newRig(t, func(p *Proxy) {
		p.limits.header, p.limits.idle, p.limits.stall = 8*time.Second, time.Second, time.Second // the first also bounds each handshake
		p.limits.pause = time.Second
	})
	r.route(routes{"shop.test": {r.named("shop")}, "endless.test": {r.instance("endless", func(w http.ResponseWriter, _ *http.Request) {
		for err := error(nil); err == nil; {
			_, err = w.Write(make([]byte, 1<<20))
		}
	})}})
	r.dial(r.plain, "GET / HTTP/1.1\r\nHost: sh")
	r.dial(r.plain, "POST / HTTP/1.1\r\nHost: other.test\r\nContent-Length: 10\r\n\r\nhalf")
	r.dial(r.plain, "OPTIONS * HTTP/1.1\r\nHost: shop.test\r\nContent-Length: 10\r\n\r\n") // these two reach no handler
	r.dial(r.plain, "POST / HTTP/1.1\r\nHost: shop.test\r\nExpect: more\r\nContent-Length: 10\r\n\r\n")
	r.dial(r.secure, "GET /unread HTTP/1.1\r\nHost: endless.test\r\n\r\n")
	unread, err := r.h2.Get("https://endless.test/unread2")
	r.check(err)
	defer unread.Body.Close()
	r.want(answerOn(r.dial(r.secure, "GET /idle HTTP/1.1\r\nHost: shop.test\r\n\r\n")), "200 shop /idle")
	r.want(r.raw(r.plain, "shop.test", "/", "Cookie: "+strings.Repeat("x", headerBytesMax+8192))[:3], "431")
	r.wantRefusal(answerOn(r.dial(r.secure, "POST / HTTP/1.1\r\nHost: shop.test\r\nContent-Length: 10\r\n\r\nhalf")), slowBody)
	r.wantRefusal(answerOn(r.dial(r.secure, "POST / HTTP/1.1\r\nHost: shop.test\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n")), badBody)
	silent, end := io.Pipe()
	defer end.Close()
	r.wantRefusal(describe(r.h2.Post("https://shop.test/", "text/plain", silent)), slowBody)
	r.untilLogged(`path="/unread2"`)
	r.untilNoConnections()
}

func TestRequestsAreLoggedAndCounted(t *testing.T) {
	r := newRig(t)
	r.route(routes{"shop.test": {r.named("shop")}, `shop.test/a"b`: nil})
	r.raw(r.secure, "shop.test", "/a%0Ab?token=secret", `User-Agent: x" status=500`)
	r.raw(r.secure, "shop.test", `/a"b`)
	r.raw(r.secure, "other.test", "/")
	r.untilLogged(`client=127.0.0.1 method="GET" host="shop.test" path="/a%0Ab" protocol="HTTP/1.1" tls=true status=200`)
	r.untilLogged(`agent="x\" status=500"`)
	r.untilLogged(`problem="no such route"`)
	if log := r.access.String(); strings.Contains(log, "secret") || strings.Count(log, "\n") != 3 {
		t.Errorf("want three lines without queries:\n%s", log)
	}
	metrics := func() string {
		var text strings.Builder
		_, err := rpc.Copy(t.Context(), r.control, ingress.MetricsCall, api.None{}, &text)
		r.check(err)
		return text.String()
	}
	r.shop(r.named("next"), r.named("other"))
	got := metrics()
	for _, want := range []string{
		`requests_total{code="2xx",route="shop.test"} 1`, `request_duration_seconds_bucket{route="shop.test",le="+Inf"} 1`,
		`request_duration_seconds_count{route="shop.test"} 1`, `ready_instances{route="shop.test"} 2`, `waiting_requests{route="shop.test"} 0`,
		`unrouted_requests_total 1`, `certificate_expiry_timestamp_seconds{host="shop.test"} 2000000000`, `certificate_failing{host="shop.test"} 1`,
	} {
		if !strings.Contains(got, "\nclusterd_ingress_"+want+"\n") {
			t.Errorf("no %s in:\n%s", want, got)
		}
	}
	if strings.Contains(got, "shop.test/a") || strings.Contains(got, "other.test") {
		t.Errorf("metrics of a route that doesn't exist:\n%s", got)
	}
}
