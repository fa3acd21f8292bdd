package proxy

import (
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// headersWith lists the headers whose name or value has the text, in lower case.
func headersWith(req *http.Request, text string) string {
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(req.Header)) {
		if line := name + "=" + strings.Join(req.Header[name], "&"); strings.Contains(strings.ToLower(line), text) {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, " ")
}

// answering gives each request the same answer.
func (r *rig) answering(status string, headers ...string) ingress.Instance {
	return r.scripted(func(_ string, conn net.Conn) {
		io.WriteString(conn, strings.Join(append([]string{"HTTP/1.0 " + status}, headers...), "\r\n")+"\r\n\r\n")
	})
}

func TestServiceLearnsTheRequestFromTheProxyAlone(t *testing.T) {
	r := newRig(t)
	service := r.witness("auth")
	r.trusted, r.options = loopback, options{"shop.test": {Auth: route.Auth{URL: sso.URL + "?group=a"}}}
	r.route(routes{"shop.test": {r.named("shop")}, "auth.test": {service.Instance}})
	conn := r.dial(r.secure, strings.Join([]string{
		"POST /a%2Fb?group=b HTTP/1.1", "Host: SHOP.test.:open.test", "User-Agent: test", "Content-Length: 4", signedIn, asAnn,
		"X-Forwarded-For: 10.0.0.1, 192.0.2.7", "X-Forwarded-Host: open.test", "X-Forwarded-Uri: /public", "X_Forwarded_Uri: /public",
		"X-Forwarded-Method: OPTIONS", "X-Original-URL: https://open.test/", "X-Original-URI: /public", "Remote-User: root",
		"Connection: X-Forwarded-Uri, X-Forwarded-For", "If-None-Match: *", "Range: bytes=0-0", "Accept-Encoding: br", "", "body",
	}, "\r\n"))
	r.want(answerOn(conn), "200 shop /a%2Fb?group=b body")
	asked := r.onlyRequest(service)
	r.want(asked.Method+" "+asked.Host+asked.RequestURI, "GET auth.test/check?group=a")
	r.want(headersWith(asked, ""), "Authorization=Basic YW5uOnRlc3Q= Cookie=session=ann User-Agent=test Via=1.1 clusterd-auth "+
		"X-Forwarded-For=192.0.2.7 X-Forwarded-Host=shop.test X-Forwarded-Method=POST X-Forwarded-Proto=https X-Forwarded-Uri=/a%2Fb?group=b "+
		"X-Original-Method=POST X-Original-Url=https://shop.test/a%2Fb?group=b X-Real-Ip=192.0.2.7")

	// The service may admit everybody to /public.
	for _, target := range []string{"/public/../admin", "/public/%252e%252e/admin", "/public/..;/admin"} {
		r.wantRefusal(r.raw(r.secure, "shop.test", target), ambiguousPath)
	}
	r.route(routes{"auth.test": {withdrawn(service.Instance)}})
	receive(r, later(func() bool { return r.p.drained(t.Context(), service.InstanceID) }))
}

func TestCallerCannotSupplyAnIdentity(t *testing.T) {
	r := newRig(t)
	program, sibling, unrelated := r.witness("shop"), r.witness("sibling"), r.witness("unrelated")
	to := []ingress.Instance{program.Instance}
	all := routes{
		"shop.test": to, "shop.test/open": to, "alias.test": to, "shop.test/api": {sibling.Instance}, "unrelated.test": {unrelated.Instance},
		"auth.test": {r.answering("200 OK", "Remote-User: real", "X-authentik-uid: real", "X-Auth-Request-Email: real", "X-Team: real", "Authorization: real")},
	}
	forge := func(names string) (headers []string) {
		for name := range strings.FieldsSeq(names + ` Remote-User remote_user Remote.User REMOTE-GROUPS X-Authentik-Groups x_authentik_uid
			X-Auth-Request-User X-Forwarded-User X-Original-URL X-Rewrite-URL`) {
			headers = append(headers, name+": forged")
		}
		return headers
	}
	r.trusted = loopback // a CDN passes such headers on
	protocols := r.protocols()
	for _, c := range []struct{ named, forged, want string }{
		{"", "", "Remote-User=real X-Auth-Request-Email=real X-Authentik-Uid=real"},
		{"X-*", "X-Role", "X-Auth-Request-Email=real X-Authentik-Uid=real X-Team=real"},
		{"x-team,X-Role,Authorization", "X_Team X-Role", "Authorization=real X-Team=real"},
	} {
		r.options = options{"shop.test": {Auth: route.Auth{URL: sso.URL, Headers: c.named}}}
		r.route(all)
		for protocol, send := range protocols {
			identityAt := func(w *witness, host, target string) string {
				send(host, target, forge(c.forged))
				req := r.onlyRequest(w)
				r.want(req.Header.Get("X-Forwarded-Proto"), "https")
				return protocol + headersWith(req, "=real") + headersWith(req, "forged")
			}
			r.want(identityAt(program, "shop.test", "/"), protocol+c.want)
			r.want(identityAt(program, "shop.test", "/open"), protocol)
			r.want(identityAt(program, "alias.test", "/"), protocol)
			r.want(identityAt(sibling, "shop.test", "/api"), protocol)
		}
		r.raw(r.secure, "shop.test", "/", "Connection: Remote-User, X-Team")
		r.want(headersWith(r.onlyRequest(program), "=real"), c.want)
	}
	r.raw(r.secure, "shop.test", "/open", "Authorization: own")
	r.want(headersWith(r.onlyRequest(program), "=own"), "Authorization=own")
	r.raw(r.secure, "unrelated.test", "/", "X-Authentik-Csrf: own")
	r.want(headersWith(r.onlyRequest(unrelated), "=own"), "X-Authentik-Csrf=own")
}

func TestPasswordStaysInTheProxy(t *testing.T) {
	r := newRig(t)
	program, service := r.witness("shop"), r.witness("auth")
	to := []ingress.Instance{program.Instance}
	r.options = options{"shop.test": {Passwords: ann}}
	r.route(routes{"shop.test": to, "open.test": to})
	for host, want := range map[string]string{"shop.test": "Remote-User=ann", "open.test": "Authorization=Basic YW5uOnRlc3Q="} {
		r.raw(r.secure, host, "/", asAnn, "Remote-User: root", "Remote_User: root")
		req := r.onlyRequest(program)
		r.want(headersWith(req, "remote")+headersWith(req, "basic"), want)
	}
	r.options = options{"shop.test": {Passwords: ann, Auth: sso}}
	r.route(routes{"shop.test": to, "auth.test": {service.Instance}})
	r.raw(r.secure, "shop.test", "/", asAnn)
	r.want(headersWith(r.onlyRequest(service), "basic")+headersWith(r.onlyRequest(program), "basic"), "")
}

func TestAnswersOfTheService(t *testing.T) {
	r := newRig(t)
	program := r.witness("shop")
	const back = "rd=https%3A%2F%2Fshop.test%3A8443%2Fa%3Fb%3D1%26c"
	for _, c := range []struct {
		service              ingress.Instance
		signIn, accept, want string
	}{
		{service: r.answering("202 Accepted"), want: "200"},
		{service: r.answering("200 OK", "Content-Type: text/html", "", "OK"), want: "200"},
		{service: r.answering("302 Found", "Location: https://auth.test/"), want: "302 https://auth.test/"},
		{service: r.answering("304 Not Modified"), want: "304"},
		{service: r.answering("404 Not Found"), want: "404"},
		{r.answering("401 No"), "/start", "text/html,*/*", "302 https://shop.test:8443/start?" + back},
		{r.answering("401 No"), "https://auth.test/?x", "text/html", "302 https://auth.test/?x&" + back},
		{r.answering("401 No"), "/start", "application/json", "401"},
		{r.answering("403 No", "", "not your group"), "/start", "text/html", "403 not your group"},
		{service: r.answering("500 Oops", "", "the database's address"), want: cannotDecide},
		{service: r.answering("101 Switch", "Connection: Upgrade", "Upgrade: x"), want: cannotDecide},
		{service: r.answering("200 OK", "", "<!doctype html><title>Portal</title>"), want: cannotDecide},
		{service: r.answering("200 OK", "Content-Length: 10"), want: cannotDecide},
		{service: r.answering("200 OK", "", strings.Repeat("x", 300<<10)), want: cannotDecide},
		{service: r.answering("nonsense"), want: cannotDecide},
	} {
		for _, address := range []string{sso.URL, "http://" + c.service.Address.String()} { // routed, and outside
			r.options = options{"shop.test": {Auth: route.Auth{URL: address, SignIn: c.signIn}}}
			r.route(routes{"shop.test": {program.Instance}, "auth.test": {c.service}})
			got := r.raw(r.secure, "shop.test:8443", "/a?b=1&c", "Accept: "+c.accept)
			r.want(fmt.Sprint(got, program.received() != nil), fmt.Sprint(c.want, c.want == "200"))
		}
	}
}

func TestCookiesOfTheServiceReachTheClient(t *testing.T) {
	r := newRig(t)
	const one, two, own = "Set-Cookie: part0=a", "Set-Cookie: part1=b", "Set-Cookie: cart=c"
	r.options = options{"shop.test": {Auth: route.Auth{URL: sso.URL, SignIn: "/start"}}}
	for _, c := range []struct {
		decision string
		program  ingress.Instance
		want     string
	}{
		{"200 OK", r.answering("200 OK", own), own},
		{"200 OK", r.answering("101 Switch", "Connection: Upgrade", "Upgrade: websocket"), " 101 "},
		{"200 OK", r.answering("nonsense"), " 502 "},
		{"401 No", r.named("shop"), " 302 "},
		{"403 No", r.named("shop"), " 403 "},
	} {
		r.route(routes{"shop.test": {c.program}, "auth.test": {r.answering(c.decision, one, two)}})
		r.wantOnce(headerOn(r.dial(r.secure, upgradeRequest+"Accept: text/html\r\n\r\n")), one, two, c.want)
	}
}

// Every program here answers 200 to everything.
func TestOnlyTheServiceItselfAdmits(t *testing.T) {
	r := newRig(t, func(p *Proxy) { p.limits.wait = 10 * time.Millisecond })
	site := r.named("site")
	dead, _ := r.unanswered("refusing")
	unverified := httptest.NewTLSServer(says("impostor"))
	defer unverified.Close()
	for _, c := range []struct {
		name, url, routes string
		service           ingress.Route
		admits            bool
	}{
		{name: "a host of its own", url: "https://AUTH.test", routes: "auth.test", admits: true},
		{name: "the only path of a host", url: sso.URL, routes: "auth.test/check", admits: true},
		{name: "a path of the site", url: "/oauth2/auth", routes: "shop.test shop.test/oauth2", admits: true},
		{name: "that path is gone", url: "/oauth2/auth", routes: "shop.test"},
		{name: "the same, as a URL", url: "https://shop.test/oauth2/auth", routes: "shop.test"},
		{name: "the guarded route itself", url: "/admin/check"},
		{name: "no route has the path", url: sso.URL, routes: "auth.test/other"},
		{name: "only a wildcard is left", url: "https://auth.sites.test/", routes: "*.sites.test"},
		{name: "another site could stand in", url: sso.URL, routes: "auth.test auth.test/check"},
		{"a guarded site can't stand in", sso.URL, "auth.test auth.test/check", ingress.Route{Auth: sso}, true},
		{"a loop", sso.URL, "auth.test", ingress.Route{Auth: sso}, false},
		{"it has a password", sso.URL, "auth.test", ingress.Route{Passwords: ann}, false},
		{"it allows the caller", sso.URL, "auth.test", ingress.Route{Allow: loopback}, true},
		{"it allows others", sso.URL, "auth.test", ingress.Route{Allow: office}, false},
		{"it is refused", sso.URL, "auth.test", ingress.Route{Refused: "restored"}, false},
		{"it redirects", sso.URL, "auth.test", ingress.Route{Redirect: "shop.test"}, false},
		{name: "it is dead", url: "https://dead.test/"},
		{name: "it is outside, and dead", url: "http://" + dead.Address.String()},
		{name: "it is outside, with a bad certificate", url: unverified.URL},
	} {
		all := routes{"shop.test/admin": {site}, "dead.test": {dead}}
		for name := range strings.FieldsSeq(c.routes) {
			all[name] = []ingress.Instance{site}
		}
		r.options = options{"shop.test/admin": {Auth: route.Auth{URL: c.url}}, "auth.test": c.service}
		r.route(all)
		want := map[bool]string{true: "200 site /admin", false: cannotDecide}[c.admits]
		r.want(c.name+": "+r.raw(r.secure, "shop.test", "/admin"), c.name+": "+want)
	}
	// An ingress answers a balancer's check of its address with 200.
	r.options = options{"shop.test": {Auth: route.Auth{URL: "http://" + r.plain}}}
	r.shop(site)
	r.wantRefusal(r.raw(r.secure, "shop.test", "/"), unknownRoute)
}

func TestRequestWaitsForTheServiceAndMeetsANewerGuard(t *testing.T) {
	r := newRig(t)
	shop, auth := r.named("shop"), r.instance("auth", sessions)
	for want, next := range map[string]ingress.Route{"200 shop /": {Auth: sso}, "403 this address is not allowed": {Auth: sso, Allow: office}} {
		r.options = options{"shop.test": {Auth: sso}}
		r.route(routes{"shop.test": {shop}, "auth.test": {}})
		answer := later(func() string { return r.raw(r.secure, "shop.test", "/", signedIn) })
		r.untilWaiting(1)
		r.options = options{"shop.test": next}
		r.route(routes{"shop.test": {shop}, "auth.test": {auth}})
		r.want(receive(r, answer), want)
	}
}
