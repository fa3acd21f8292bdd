package proxy

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"path"
	"strings"
	"sync"
	"testing"

	"golang.org/x/net/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

const (
	ann          = "ann:{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M=\n" // test
	annChanged   = "ann:{SHA}MzLDFWvbrdppihmyk/R7E/chTDA=\n"
	bob          = "bob:{SHA}MzLDFWvbrdppihmyk/R7E/chTDA=\n"
	asAnn        = "Authorization: Basic YW5uOnRlc3Q="
	asGuesser    = "Authorization: Basic YW5uOm5v"
	signedIn     = "Cookie: session=ann"
	fromOffice   = "X-Forwarded-For: 192.0.2.7"
	cannotDecide = "503 access to the service can't be checked"
)

var (
	office   = networks("192.0.2.0/24", "2001:db8::/32")
	loopback = networks("127.0.0.1/32")
	sso      = route.Auth{URL: "https://auth.test/check"}
)

func networks(texts ...string) (all []netip.Prefix) {
	for _, text := range texts {
		all = append(all, netip.MustParsePrefix(text))
	}
	return all
}

func headerOf(lines []string) http.Header {
	h := http.Header{}
	for _, line := range lines {
		name, value, _ := strings.Cut(line, ": ")
		h.Add(name, value)
	}
	return h
}

// sessions is an authentication service that admits signedIn.
func sessions(w http.ResponseWriter, req *http.Request) {
	if req.Header.Get("Cookie") != "session=ann" {
		http.Error(w, "sign in", http.StatusUnauthorized)
		return
	}
	w.Header().Set("Remote-User", "ann")
}

// witness is a program that speaks all protocols, and keeps the requests that reach it.
type witness struct {
	ingress.Instance
	mu       sync.Mutex
	requests []*http.Request
}

func (r *rig) witness(name string) *witness {
	l := r.listen("127.0.0.1:0")
	w := &witness{Instance: instanceAt(name, l.Addr())}
	server := &http.Server{Handler: w, Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	go server.Serve(l)
	r.Cleanup(func() { server.Close() })
	return w
}

func (w *witness) ServeHTTP(to http.ResponseWriter, req *http.Request) {
	w.mu.Lock()
	w.requests = append(w.requests, req.Clone(req.Context()))
	w.mu.Unlock()
	io.Copy(io.Discard, req.Body)
	switch {
	case req.Header.Get("Upgrade") == "websocket":
		websocket.Server{Handler: func(*websocket.Conn) {}}.ServeHTTP(to, req)
	case req.ProtoMajor == 2:
		to.Header().Set("Content-Type", "application/grpc")
		to.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
		to.Write(make([]byte, 5)) // an empty message
	}
}

// received returns the requests since its last call.
func (w *witness) received() []*http.Request {
	w.mu.Lock()
	defer w.mu.Unlock()
	requests := w.requests
	w.requests = nil
	return requests
}

func (r *rig) onlyRequest(w *witness) *http.Request {
	r.Helper()
	requests := w.received()
	if len(requests) != 1 {
		r.Fatalf("%s got %d requests, want one; the access log:\n%s", w.Unit, len(requests), &r.access)
	}
	return requests[0]
}

// sender sends a request exactly as it is given, and reports whether it has succeeded.
type sender func(host, target string, headers []string) bool

var webSocketHeaders = []string{"Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13", "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=="}

// overHTTP1 keeps its connection, so strangers use the one on which a user was admitted.
func (r *rig) overHTTP1(address string, success int, more ...string) sender {
	var conn net.Conn
	return func(host, target string, headers []string) bool {
		if conn == nil {
			conn = r.dial(address, "")
		}
		lines := append(append([]string{"GET " + target + " HTTP/1.1", "Host: " + host}, more...), headers...)
		io.WriteString(conn, strings.Join(lines, "\r\n")+"\r\n\r\n")
		res, err := http.ReadResponse(bufio.NewReader(conn), nil)
		r.check(err)
		io.Copy(io.Discard, res.Body)
		if res.Close || res.StatusCode == http.StatusSwitchingProtocols {
			conn.Close()
			conn = nil
		}
		return res.StatusCode == success
	}
}

func (r *rig) overHTTP2(host, target string, headers []string) bool {
	u := &url.URL{Scheme: "https", Host: "shop.test", Opaque: "//" + host + target}
	res, err := r.h2.Do(&http.Request{Method: "GET", URL: u, Host: host, Header: headerOf(headers)})
	r.check(err)
	return describe(res, nil) == "200" && res.ProtoMajor == 2
}

func (r *rig) grpcConn(host string) *grpc.ClientConn {
	conn, err := grpc.NewClient("passthrough:///"+r.secure, grpc.WithNoProxy(), grpc.WithAuthority(host),
		grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{InsecureSkipVerify: true})))
	r.check(err)
	r.Cleanup(func() { conn.Close() })
	return conn
}

func (r *rig) overGRPC() sender {
	conns := map[string]*grpc.ClientConn{}
	return func(host, target string, headers []string) bool {
		if conns[host] == nil {
			conns[host] = r.grpcConn(host)
		}
		ctx := r.Context()
		for name, values := range headerOf(headers) {
			ctx = metadata.AppendToOutgoingContext(ctx, name, values[0])
		}
		return conns[host].Invoke(ctx, target, &testpb.Empty{}, &testpb.Empty{}) == nil
	}
}

// protocols needs loopback as a trusted proxy.
func (r *rig) protocols() map[string]sender {
	http1 := r.overHTTP1(r.secure, 200)
	return map[string]sender{
		"HTTP/1.1":    http1,
		"HTTP/2":      r.overHTTP2,
		"WebSocket":   r.overHTTP1(r.secure, 101, webSocketHeaders...),
		"gRPC":        r.overGRPC(),
		"port 80":     r.overHTTP1(r.plain, 200, "X-Forwarded-Proto: https"),
		"h2c upgrade": r.overHTTP1(r.secure, 200, "Connection: Upgrade, HTTP2-Settings", "Upgrade: h2c", "HTTP2-Settings: AAMAAABk"),
		"absolute form": func(host, target string, headers []string) bool {
			return http1("open.site.test", "https://"+host+target, headers)
		},
	}
}

// The spellings of paths on a host that guards /secret, except for /secret/open.
var (
	openPaths    = strings.Fields(`/ /secrets /x/secret /x?/secret /Other/a%2Fb;c /50%25 /secret/open/x`)
	guardedPaths = strings.Fields(`/secret /secret/ /secret?/open /%73ecret/x /secret/a%2Fb//c;d /secret/OPEN /secret/opener /secret/%256fpen`)
	evasivePaths = strings.Fields(`
		/SECRET /Secret/x /%53ecret /%C5%BFecret /SECRET/open /secret/%6fpen
		/%2573ecret /%252573ecret /%25%37%33ecret /%25252525252573ecret /secret%252Fx /%2573ecret/%25zz
		/./secret /%2e/secret /%252e/secret /x/../secret /x/%2e%2E/secret /x/.%2e/secret /x/%252e%252e/secret /../secret
		/secret/open/.. /secret/open/%252e%252e/x /secret/open/..%20/x /secret/open/.%09./x /secret/open/..%3F /secret. /secret./x
		//secret ///secret //x/secret /%2Fsecret /secret%2Fx /secret%2fopen /x/..%2Fsecret /secret//open
		/\secret /secret\x /secret%5Cx /secret%255Cx /x\..\secret /\x/secret
		/secret;a /secret;a/x /;/secret /;a%2Fb/secret /;a\b/secret /x/..;/secret /secret%3Ba /secret%253Ba /.;/Secret
		/secret%20 /%20secret /secret%09 /sec%0Aret /secret%00.png /secret%3Fx /secret%23x /secret#x /secret%A0 /secret%C2%A0`)
	hostSpellings = strings.Fields(`SHOP.Site.test shop.site.test. shop.site.test:443 shop.site.test.:80`)
)

type guardCase struct {
	name  string
	route ingress.Route
	// user has the headers that pass; nil if nobody passes. stranger has the best that don't.
	user, stranger []string
}

// One program serves the guarded route, a shorter one, a longer one and a wildcard, so it sees
// whatever slips through any of them.
func TestEveryGuardWithEveryProtocolAndSpelling(t *testing.T) {
	everything := []string{fromOffice, asAnn, signedIn}
	all := ingress.Route{Allow: office, Passwords: ann, Auth: sso}
	for _, c := range []guardCase{
		{"allow", ingress.Route{Allow: office}, []string{fromOffice}, []string{fromOffice + ", 198.51.100.1", "X-Real-IP: 192.0.2.7"}},
		{"password", ingress.Route{Passwords: ann}, []string{asAnn}, []string{asGuesser}},
		{"auth", ingress.Route{Auth: sso}, []string{signedIn}, []string{"Cookie: session=old", "Remote-User: ann"}},
		{"all three", all, everything, []string{fromOffice, asAnn}},
		{"allow=none", ingress.Route{Allow: []netip.Prefix{{}}}, nil, everything},
		{"a missing secret", ingress.Route{Refused: "no secret"}, nil, everything},
		{"a damaged secret", ingress.Route{Passwords: "ann:test"}, nil, everything},
		{"a stopped service", ingress.Route{Auth: route.Auth{URL: "https://stopped.test/"}}, nil, everything},
		{"a guard of a later release", ingress.Route{Guards: "future=1"}, nil, everything},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			program := r.witness("shop")
			to := []ingress.Instance{program.Instance}
			r.trusted, r.options = loopback, options{"shop.site.test/secret": c.route}
			r.route(routes{
				"shop.site.test": to, "shop.site.test/secret": to, "shop.site.test/secret/open": to, "*.site.test": to,
				"auth.test": {r.instance("auth", sessions)}, "stopped.test": nil,
			})
			for protocol, send := range r.protocols() {
				c.try(r, program, protocol, send)
			}
		})
	}
}

func (c guardCase) try(r *rig, program *witness, protocol string, send sender) {
	expect := func(passes bool, host, target string, headers []string) {
		succeeded := send(host, target, headers)
		var got, want string
		for _, req := range program.received() {
			got += req.RequestURI + strings.TrimPrefix(req.Header.Get("Upgrade"), "websocket")
		}
		if passes {
			want = target
		}
		if got != want || succeeded != passes {
			r.Errorf("%s: %s%s with %q: the program got %q, want %q; success: %v", protocol, host, target, headers, got, want, succeeded)
		}
	}
	guarded := func(host, target string) {
		expect(c.user != nil, host, target, c.user)
		expect(false, host, target, c.stranger)
		expect(false, host, target, nil)
	}
	for _, target := range openPaths {
		expect(true, "shop.site.test", target, nil)
	}
	for _, target := range guardedPaths {
		guarded("shop.site.test", target)
	}
	for _, host := range hostSpellings {
		guarded(host, "/secret")
	}
	for _, target := range evasivePaths {
		expect(false, "shop.site.test", target, c.stranger)
	}
	expect(false, "shop.site.test..", "/secret", c.stranger)
}

// The bytes of steps choose what a careless program does to a path, and in which order.
func FuzzOpenPathIsNeverReadAsGuarded(f *testing.F) {
	for _, target := range append(evasivePaths, openPaths...) {
		f.Add(target, []byte{0, 0, 1, 2})
	}
	table := &ingress.Table{Hosts: []ingress.Host{{Name: "a", Routes: []ingress.Route{{Path: "/"}, {Path: "/secret", Allow: office}}}}}
	targets := newRouting(table, &routing{}, nil).hosts["a"]
	habits := []func(string) string{
		func(p string) string { p, _ = url.PathUnescape(p); return p },
		func(p string) string { return strings.ReplaceAll(p, `\`, "/") },
		strings.ToLower, strings.TrimSpace, path.Clean,
	}
	f.Fuzz(func(t *testing.T, target string, steps []byte) {
		u, err := url.ParseRequestURI(target)
		if err != nil || target[0] != '/' {
			return
		}
		if found, refused := match(targets, u); refused != nil || found.isGuarded() {
			return
		}
		read, _, _ := strings.Cut(target, "?")
		for _, step := range steps {
			if read = habits[int(step)%len(habits)](read); covers("/secret", path.Clean(read)) {
				t.Fatalf("%q is served openly, and may be read as %q", target, read)
			}
		}
	})
}

func TestOpenHostCannotPoseAsAGuardedOne(t *testing.T) {
	r := newRig(t)
	program := r.witness("shop")
	r.trusted, r.options = loopback, options{"admin.test": {Allow: office}}
	r.route(routes{"shop.test": {program.Instance}, "admin.test": {program.Instance}})
	for claimed, want := range map[string]string{"admin.test": "shop.test", "ADMIN.test.:443": "shop.test", "cdn.test, admin.test": "cdn.test"} {
		r.raw(r.secure, "shop.test", "/", "X-Forwarded-Host: "+claimed, "Forwarded: host=admin.test")
		r.want(headersWith(r.onlyRequest(program), "host"), "X-Forwarded-Host="+want)
	}
}

func TestUpgradesThatCarryRequestsAreDropped(t *testing.T) {
	r := newRig(t)
	program := r.witness("shop")
	r.shop(program.Instance)
	for offered, want := range map[string]string{"H2C": "", "h2": "", "x, h2c-14": "", "HTTP/2.0": "", "TLS/1.2": "", "SPDY/3.1": "SPDY/3.1", "tcp": "tcp"} {
		r.raw(r.secure, "shop.test", "/", "Connection: Upgrade", "Upgrade: "+offered)
		r.want(r.onlyRequest(program).Header.Get("Upgrade"), want)
	}
}

func TestWaitingAndRepeatedRequestsMeetANewGuard(t *testing.T) {
	r := newRig(t)
	program, auth := r.witness("shop"), r.instance("auth", sessions)
	old, arrived, _ := r.holding("old")
	r.shop(old)
	repeated := r.start("GET", "/hold", "")
	receive(r, arrived)
	r.shop(withdrawn(old))
	waiting := r.start("POST", "/", "order")
	user := later(func() string { return r.raw(r.secure, "shop.test", "/", signedIn, "Remote-Groups: admins") })
	r.untilWaiting(2)

	r.options = options{"shop.test": {Auth: sso}}
	r.route(routes{"shop.test": {withdrawn(old), program.Instance}, "auth.test": {auth}})
	r.want(receive(r, repeated), "401 sign in")
	r.want(receive(r, waiting), "401 sign in")
	r.want(receive(r, user), "200")
	r.want(headersWith(r.onlyRequest(program), "remote"), "Remote-User=ann")
}

func TestRequestOfAnInstanceThatLeavesMeetsTheGuardOfTheSameTable(t *testing.T) {
	r := newRig(t)
	old, arrived, _ := r.holding("old")
	program := r.witness("shop")
	r.shop(old)
	repeated := r.start("GET", "/hold", "")
	receive(r, arrived)
	r.options = options{"shop.test": {Allow: office}}
	r.shop(program.Instance)
	r.want(fmt.Sprint(receive(r, repeated), program.received()), "403 this address is not allowed[]")
}

func TestWebSocketEndsOnlyIfItsNewGuardWouldRefuseIt(t *testing.T) {
	type rules = ingress.Route
	for _, c := range []struct {
		name          string
		before, after rules
		stays         bool
	}{
		{"its address is allowed", rules{}, rules{Allow: loopback}, true},
		{"its address is no longer allowed", rules{Allow: loopback}, rules{Allow: office}, false},
		{"a password is added", rules{Allow: loopback}, rules{Passwords: ann}, false},
		{"another user is added", rules{Passwords: ann}, rules{Passwords: ann + bob}, true},
		{"its user is removed", rules{Passwords: ann + bob}, rules{Passwords: bob}, false},
		{"its password changes", rules{Passwords: ann}, rules{Passwords: annChanged}, false},
		{"the secret is lost", rules{Passwords: ann}, rules{Refused: "no secret"}, false},
		{"auth is added", rules{}, rules{Auth: sso}, false},
		{"auth asks for more", rules{Auth: sso}, rules{Auth: route.Auth{URL: sso.URL + "?group=admins"}}, false},
		{"auth stays", rules{Auth: sso}, rules{Auth: sso, Allow: loopback}, true},
		{"the guard is removed", rules{Auth: sso}, rules{}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			all := routes{"shop.test": {r.streaming()}, "auth.test": {r.instance("auth", sessions)}}
			r.options = options{"shop.test": c.before}
			r.route(all)
			config, _ := websocket.NewConfig("wss://shop.test/ws", "https://shop.test")
			config.Header = headerOf([]string{asAnn, signedIn})
			ws, err := websocket.NewClient(config, r.dial(r.secure, ""))
			r.check(err)
			r.options = options{"shop.test": c.after}
			r.route(all)
			r.route(all) // the table before it is now enforced
			if c.stays {
				r.want(echo(ws), "hello")
			} else {
				r.untilLogged("status=101")
				r.want(echo(ws), "closed")
			}
		})
	}
}

func TestStreamsEndWhenALongerRouteGuardsThem(t *testing.T) {
	r := newRig(t)
	server, l := grpc.NewServer(), r.listen("127.0.0.1:0")
	testpb.RegisterTestServiceServer(server, echoService{})
	go server.Serve(l)
	defer server.Stop()
	all := routes{"shop.test": {r.streaming()}, "api.test": {instanceAt("api", l.Addr())}}
	r.route(all)
	ws, _ := r.webSocket()
	r.events(r.h1)
	r.events(r.h2)
	stream, err := testpb.NewTestServiceClient(r.grpcConn("api.test")).FullDuplexCall(t.Context())
	r.check(err)
	r.check(stream.Send(&testpb.StreamingOutputCallRequest{Payload: &testpb.Payload{}}))
	_, err = stream.Recv()
	r.check(err)

	all["shop.test/events"], all["api.test/grpc.testing.TestService"] = nil, nil
	r.options = options{"shop.test/events": {Allow: office}, "api.test/grpc.testing.TestService": {Passwords: ann}}
	r.route(all)
	for _, ended := range []string{`/events" protocol="HTTP/1.1"`, `/events" protocol="HTTP/2.0"`, "/FullDuplexCall"} {
		r.untilLogged(ended)
	}
	r.want(echo(ws), "hello")
}

func TestPasswordsAndTheirRefusalsAreLoggedAndCounted(t *testing.T) {
	r := newRig(t)
	to := []ingress.Instance{r.named("shop")}
	all := routes{"shop.test": to, "lost.test": to, "open.test": to, "down.test": nil}
	r.options = options{"shop.test": {Passwords: ann}, "lost.test": {Refused: "the secret admins is missing"}, "down.test": {Allow: office}}
	r.route(all)
	r.want(r.raw(r.plain, "shop.test", "/"), "308 https://shop.test/") // no password is asked for without TLS
	r.wantOnce(headerOn(r.dial(r.secure, "GET / HTTP/1.1\r\nHost: shop.test\r\n\r\n")), " 401 ", `Basic realm="shop.test"`)
	for _, headers := range [][]string{{"Authorization: Basic !"}, {"Authorization: Bearer YW5uOnRlc3Q="}, {"Proxy-" + asAnn}} {
		r.want(r.raw(r.secure, "shop.test", "/", headers...), "401 a password is required")
	}
	r.want(r.raw(r.secure, "shop.test", "/", asAnn), "200 shop /")
	guesses := 0
	r.until("guesses are limited", func() bool {
		guesses++
		return strings.HasPrefix(call(r.h2, "GET", fmt.Sprintf("https://ann:hunter%d@shop.test/", guesses), ""), "429 too many wrong")
	})
	r.want(r.raw(r.secure, "shop.test", "/", asAnn), "200 shop /")
	r.want(r.raw(r.secure, "open.test", "/"), "200 shop /")
	r.want(r.raw(r.secure, "lost.test", "/"), cannotDecide)
	r.want(r.raw(r.secure, "down.test", "/"), "403 this address is not allowed") // strangers don't learn that it is stopped

	var metrics strings.Builder
	r.p.writeMetrics(&metrics)
	r.wantOnce(metrics.String(), fmt.Sprintf(`denied_requests_total{reason="password",route="shop.test"} %d`, 3+guesses),
		`"rate_limit",route="shop.test"} 1`, `"unavailable",route="lost.test"} 1`, `"allow",route="down.test"} 1`)
	r.untilLogged(`user="ann"`)
	r.untilLogged(`problem="the secret admins is missing"`)
	if strings.Contains(r.access.String(), "hunter") || strings.Contains(metrics.String(), `"allow",route="open.test"`) {
		t.Errorf("a password is logged, or an open route has series of guards:\n%s%s", &r.access, &metrics)
	}

	r.options["shop.test"] = ingress.Route{Passwords: annChanged}
	r.route(all)
	r.want(r.raw(r.secure, "shop.test", "/", asAnn)[:1], "4")
}

func TestRedirectKeepsPathAndQuery(t *testing.T) {
	r := newRig(t)
	r.options = options{"www.test": {Redirect: "shop.test"}, "shop.test/old": {Redirect: "new.test"}, "inner.test": {Redirect: "shop.test", Allow: office}}
	r.route(routes{"www.test": nil, "shop.test": {r.named("shop")}, "shop.test/old": {}, "inner.test": nil})
	for _, target := range []string{"/", "/a%2Fb?q=1;r=%zz", "//other.test/", "/@other.test", "/a%0D%0Ab?"} {
		r.want(r.raw(r.secure, "WWW.test:8443", target), "308 https://shop.test"+target)
	}
	r.want(r.raw(r.secure, "shop.test", "https://www.test?q"), "308 https://shop.test/?q")
	r.want(call(r.h2, "POST", "https://shop.test/old/a?b", "body"), "308 https://new.test/old/a?b")
	r.want(r.raw(r.secure, "shop.test", "/older"), "200 shop /older")
	r.want(r.raw(r.secure, "inner.test", "/"), "403 this address is not allowed")
	r.want(r.raw(r.plain, "www.test", "/.well-known/acme-challenge/token"), "200 proof")
}

func TestRefusalOfAnotherCaseSaysSo(t *testing.T) {
	r := newRig(t)
	r.options = options{"shop.test/admin": {Refused: "closed"}}
	r.route(routes{"shop.test": nil, "shop.test/admin": nil})
	if got := r.raw(r.secure, "shop.test", "/ADMIN"); !strings.Contains(got, "lower case") {
		t.Error(got)
	}
}
