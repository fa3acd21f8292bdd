package functional

import (
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// oauth2Proxy signs users in from a file. It insists on a provider, which is never called.
const oauth2Proxy = `[Service]
ExecStart=/var/lib/oauth2-proxy --http-address=:4180 --reverse-proxy --set-xauthrequest --upstream=static://202 \
  --cookie-domain=.example.org --whitelist-domain=.example.org --cookie-secret=0123456789abcdef0123456789abcdef \
  --htpasswd-file=/var/lib/users --htpasswd-user-group=staff --client-id=lab --client-secret=lab \
  --provider=oidc --skip-oidc-discovery --oidc-issuer-url=http://127.0.0.1:8080 --oidc-jwks-url=http://127.0.0.1:8080 \
  --login-url=http://127.0.0.1:8080 --redeem-url=http://127.0.0.1:8080
[X-Cluster]
UpdateSettle=1
RoutePort=4180
Route=sso.example.org wiki.example.org/oauth2
`

const privateRoutes = `wiki.example.org
Route=wiki.example.org/headers auth=/oauth2/auth auth-signin=/oauth2/sign_in
Route=docs.example.org auth=https://sso.example.org/oauth2/auth auth-signin=https://sso.example.org/oauth2/sign_in
Route=static.example.org auth=https://sso.example.org/
Route=board.example.org auth=https://sso.example.org/oauth2/auth?allowed_groups=board
Route=open.example.org
Route=staging.example.org password=admins
Route=office.example.org allow=10.77.0.11,192.0.2.0/24
Route=www.example.org redirect=wiki.example.org`

// TestPrivateSites follows the manual's page on guards, with the real oauth2-proxy.
func TestPrivateSites(t *testing.T) {
	program, err := os.ReadFile(needs.Built(t, "../bin/oauth2-proxy/bin/oauth2-proxy", "bin/oauth2-proxy"))
	if err != nil {
		t.Fatal(err)
	}
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "private", Machines: 1}))
	const users = "ann:{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M=\n" // test
	c.install("site")
	c.pipe("m1", program, "cat >/var/lib/oauth2-proxy; chmod +x /var/lib/oauth2-proxy")
	c.pipe("m1", []byte(users), "cat >/var/lib/users")
	c.ctl("ingress", "enable")
	c.ctl("secret", "set", "admins", c.file("users", users))
	c.agreeing("apply", "--yes", "--set", "wiki", c.dir(map[string]string{
		"sso.service":  oauth2Proxy,
		"wiki.service": "[Service]\nExecStart=/var/lib/site wiki\n" + routed(privateRoutes),
	}))
	v := c.visit("10.77.0.11", true)
	v.client.Jar, _ = cookiejar.New(nil)

	v.browses("www.example.org/a?b", "308 https://wiki.example.org/a?b")
	v.browses("staging.example.org/", "401 ")
	v.browses("ann:test@staging.example.org/headers", "Remote-User: ann")
	v.browses("office.example.org/", "403 ")
	c.ctl("ingress", "enable", "--trusted-proxy", "10.77.0.11")
	c.eventually("curl is served with the PROXY protocol", soon, func() (string, bool) {
		seen, _ := c.on("m1", "curl", "-ksS", "--haproxy-protocol", "--connect-to", "::10.77.0.11", "https://office.example.org/")
		return seen, strings.HasPrefix(seen, "wiki 10.77.0.11")
	})

	const page = "https://docs.example.org/headers?a=1&b=2"
	v.browses("wiki.example.org/headers", "302 https://wiki.example.org/oauth2/sign_in?rd=")
	v.browses("wiki.example.org/headers.json", "302 https://wiki.example.org/oauth2/sign_in?rd=")
	v.browses("docs.example.org/headers?a=1&b=2", "302 https://sso.example.org/oauth2/sign_in?rd="+url.QueryEscape(page))
	v.browses("static.example.org/", `name="password"`)
	v.browses("sso.example.org/oauth2/sign_in", `name="password"`)
	res, err := v.client.PostForm("https://sso.example.org/oauth2/sign_in?rd="+url.QueryEscape(page), url.Values{"username": {"ann"}, "password": {"test"}})
	if err != nil || res.Header.Get("Location") != page {
		t.Fatalf("signing in doesn't lead back to the page: %v, %v", res, err)
	}
	res.Body.Close()
	for _, host := range []string{"wiki", "docs", "static"} {
		v.browses(host+".example.org/headers", "X-Auth-Request-Groups: staff\r\nX-Auth-Request-User: ann")
	}
	v.browses("open.example.org/headers", "200 ")
	v.browses("board.example.org/", "403 ")
	c.says("m1", "clusterd-ingress", `user="ann"`)

	c.ctl("stop", "sso")
	v.browses("docs.example.org/headers", "503 ")
	c.agreeing("destroy", "sso") // /oauth2/auth now leads to the wiki, which answers 200
	v.gets("https://wiki.example.org/oauth2/auth", "wiki")
	v.browses("wiki.example.org/headers", "503 ")
}

// browses asks for a page with a forged identity. The first answer must have the text in its status,
// location or body; only the host's certificate is waited for.
func (v visitor) browses(address, want string) {
	v.Helper()
	req, _ := http.NewRequestWithContext(v.Context(), "GET", "https://"+address, nil)
	req.Header = http.Header{"Accept": {"text/html"}, "X-Auth-Request-User": {"forged"}, "X_auth_request_email": {"forged"}}
	var got string
	v.eventually(address+" answers", soon, func() (string, bool) {
		res, err := v.client.Do(req)
		if err != nil {
			return err.Error(), false
		}
		defer res.Body.Close()
		body, _ := io.ReadAll(res.Body)
		got = fmt.Sprint(res.StatusCode, " ", res.Header.Get("Location"), "\n", string(body))
		return got, true
	})
	if !strings.Contains(got, want) || strings.Contains(got, "forged") {
		v.Errorf("%s: want %q and nothing forged, got:\n%.1000s", address, want, got)
	}
}
