package ingress

import (
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/website"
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
	program, err := os.ReadFile(needs.Built(t, "bin/oauth2-proxy/bin/oauth2-proxy", "bin/oauth2-proxy"))
	if err != nil {
		t.Fatal(err)
	}
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "private", Machines: 1}))
	const users = "ann:{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M=\n" // test
	c.Install("site")
	c.Pipe("m1", program, "cat >/var/lib/oauth2-proxy; chmod +x /var/lib/oauth2-proxy")
	c.Pipe("m1", []byte(users), "cat >/var/lib/users")
	c.Ctl("ingress", "enable")
	c.Ctl("secret", "set", "admins", c.File("users", users))
	c.Agreeing("apply", "--yes", "--set", "wiki", c.DirWith(map[string]string{
		"sso.service":  oauth2Proxy,
		"wiki.service": "[Service]\nExecStart=/var/lib/site wiki\n" + website.Routed(privateRoutes),
	}))
	v := website.Visit(c, "10.77.0.11", true)
	v.Client.Jar, _ = cookiejar.New(nil)

	browses(v, "www.example.org/a?b", "308 https://wiki.example.org/a?b")
	browses(v, "staging.example.org/", "401 ")
	browses(v, "ann:test@staging.example.org/headers", "Remote-User: ann")
	browses(v, "office.example.org/", "403 ")
	c.Ctl("ingress", "enable", "--trusted-proxy", "10.77.0.11")
	c.Eventually("curl is served with the PROXY protocol", cluster.Soon, func() (string, bool) {
		seen, _ := c.On("m1", "curl", "-ksS", "--haproxy-protocol", "--connect-to", "::10.77.0.11", "https://office.example.org/")
		return seen, strings.HasPrefix(seen, "wiki 10.77.0.11")
	})

	const page = "https://docs.example.org/headers?a=1&b=2"
	browses(v, "wiki.example.org/headers", "302 https://wiki.example.org/oauth2/sign_in?rd=")
	browses(v, "wiki.example.org/headers.json", "302 https://wiki.example.org/oauth2/sign_in?rd=")
	browses(v, "docs.example.org/headers?a=1&b=2", "302 https://sso.example.org/oauth2/sign_in?rd="+url.QueryEscape(page))
	browses(v, "static.example.org/", `name="password"`)
	browses(v, "sso.example.org/oauth2/sign_in", `name="password"`)
	res, err := v.Client.PostForm("https://sso.example.org/oauth2/sign_in?rd="+url.QueryEscape(page), url.Values{"username": {"ann"}, "password": {"test"}})
	if err != nil || res.Header.Get("Location") != page {
		t.Fatalf("signing in doesn't lead back to the page: %v, %v", res, err)
	}
	res.Body.Close()
	for _, host := range []string{"wiki", "docs", "static"} {
		browses(v, host+".example.org/headers", "X-Auth-Request-Groups: staff\r\nX-Auth-Request-User: ann")
	}
	browses(v, "open.example.org/headers", "200 ")
	browses(v, "board.example.org/", "403 ")
	c.Says("m1", "clusterd-ingress", `user="ann"`)

	c.Ctl("stop", "sso")
	browses(v, "docs.example.org/headers", "503 ")
	c.Agreeing("destroy", "sso") // /oauth2/auth now leads to the wiki, which answers 200
	v.Gets("https://wiki.example.org/oauth2/auth", "wiki")
	browses(v, "wiki.example.org/headers", "503 ")
}

// browses asks for a page with a forged identity. The first answer must have the text in its status,
// location or body; only the host's certificate is waited for.
func browses(v website.Visitor, address, want string) {
	v.Helper()
	req, _ := http.NewRequestWithContext(v.Context(), "GET", "https://"+address, nil)
	req.Header = http.Header{"Accept": {"text/html"}, "X-Auth-Request-User": {"forged"}, "X_auth_request_email": {"forged"}}
	var got string
	v.Eventually(address+" answers", cluster.Soon, func() (string, bool) {
		res, err := v.Client.Do(req)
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
