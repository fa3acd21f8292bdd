package functional

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/pebble"
	"github.com/clusterd/clusterd/functional/lab"
)

const frontedHost = "wiki.example.org"

func TestIngressBehindOtherProxies(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "fronted", Machines: 1}))
	httpPort, httpsPort := c.startCDN("10.77.0.11:443")
	server := pebble.Start(t, pebble.Options{
		Bin: bin, Wrap: []string{"nsenter", "--net=" + c.lab.Netns()}, Address: "10.77.0.1", Ports: [3]int{14000, 8053, 8055},
		Target: "10.77.0.1", HTTPPort: httpPort, TLSPort: httpsPort, Lifetime: 12 * time.Second,
	})
	c.ctl("ingress", "enable", "--acme", server.Directory, "--acme-root", server.RootFile)
	c.ctl("secret", "set", "staff", c.file("staff", "ann:{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M=\n"))
	c.must("m1", "sh", "-c", "mkdir -p /srv/wiki; echo the wiki >/srv/wiki/index.html")
	c.ctl("start", c.file("wiki.service", "[Service]\nExecStart=busybox httpd -f -p 8080 -h /srv/wiki\n"+
		routed(frontedHost+" password=staff preflight=https://app.example.org")))
	c.eventually("both challenges fail at a CDN that is not trusted", 2*soon, func() (string, bool) {
		said := c.try("routes").String()
		return said, strings.Contains(said, "returned 502, and TLS-ALPN-01: ")
	})
	c.ctl("ingress", "enable", "--trusted-proxy", "10.77.0.1")
	c.ctl("ingress", "retry")
	var last *x509.Certificate
	for _, what := range []string{"a certificate is issued", "it is renewed"} {
		before := last
		c.eventually(what, 2*soon, func() (string, bool) {
			last = c.served("10.77.0.11", frontedHost)
			return c.try("routes").String(), last != nil && !last.Equal(before) && last.VerifyHostname(frontedHost) == nil
		})
	}
	c.movesBehindWebServer()
}

// startCDN starts a proxy that redirects HTTP to HTTPS, and forwards HTTPS without verifying the origin.
func (c *cluster) startCDN(origin string) (httpPort, httpsPort int) {
	serve := func(h http.Handler, start func(*httptest.Server)) int {
		listener, err := c.lab.Listen()
		if err != nil {
			c.Fatal(err)
		}
		server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: h}}
		start(server)
		c.Cleanup(server.Close)
		return listener.Addr().(*net.TCPAddr).Port
	}
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: frontedHost})
	forward.Transport = &http.Transport{
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return c.lab.Dial(ctx, origin) },
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true},
		DisableKeepAlives: true,
	}
	httpsPort = serve(forward, (*httptest.Server).StartTLS)
	redirect := func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, fmt.Sprintf("https://%s:%d%s", frontedHost, httpsPort, r.URL.Path), http.StatusMovedPermanently)
	}
	return serve(http.HandlerFunc(redirect), (*httptest.Server).Start), httpsPort
}

// movesBehindWebServer gives ports 80 and 443 to units that forward them, and takes them back.
func (c *cluster) movesBehindWebServer() {
	refuses := func(want string, args ...string) {
		c.Helper()
		if r := c.try(args...); r.code == 0 || !strings.Contains(r.stderr, want) {
			c.Fatalf("want a refusal with %q:\n%s", want, r)
		}
	}
	answers := func(want string, args ...string) {
		c.Helper()
		out, _ := c.on("m1", append([]string{"curl", "-sSik", "--connect-to", frontedHost + "::10.77.0.11:"}, args...)...)
		if !strings.Contains(out, want) {
			c.Fatalf("curl %v: want %q in:\n%s", args, want, out)
		}
	}
	refuses("port 7421", "ingress", "enable", "--local-ports", "7080,7421")
	refuses("two different ports", "ingress", "enable", "--local-ports", "7080")
	refuses("floating address", "ingress", "enable", "--local-ports", "7080,7443", "--address", "10.77.0.100/24")
	c.ctl("ingress", "enable", "--acme=", "--local-ports", "7080,7443", "--trusted-proxy", "127.0.0.1")
	answers("the wiki", "-u", "ann:test", "-H", "X-Forwarded-Proto: https", "-H", "Host: "+frontedHost, "127.0.0.1:7080")
	answers("curl: (7)", frontedHost+":7080")
	if said := c.must("m1", "clusterctl", "doctor"); !strings.Contains(said, "no program listens on port 443") {
		c.Errorf("without a web server, doctor says:\n%s", said)
	}
	var front []string
	for public, local := range map[string]string{"80": "7080", "443": "7443"} {
		name := "front" + public
		c.ctl("load", c.file(name+".service",
			"[Service]\nExecStart=/lib/systemd/systemd-socket-proxyd 127.0.0.1:"+local+"\n"))
		c.ctl("start", c.file(name+".socket", "[Socket]\nListenStream="+public+"\n"))
		front = append(front, name+".socket", name+".service")
	}
	site := "https://" + frontedHost
	answers("Location: "+site+"/a", frontedHost+"/a")
	answers("the wiki", "-u", "ann:test", site)
	answers(" 204", "-X", "OPTIONS",
		"-H", "Origin: https://app.example.org", "-H", "Access-Control-Request-Method: PUT", site)
	if said := c.must("m1", "clusterctl", "doctor", "--all"); !strings.Contains(said, "serves the present routes") {
		c.Errorf("doctor says:\n%s", said)
	}
	refuses("free ports 80 and 443", "ingress", "enable", "--local-ports=")
	c.ctl(append([]string{"destroy"}, front...)...)
	c.ctl("ingress", "enable", "--local-ports=")
	answers("the wiki", "-u", "ann:test", site)
}
