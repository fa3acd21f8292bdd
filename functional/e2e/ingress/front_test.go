package ingress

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

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/pebble"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

const frontedHost = "wiki.example.org"

func TestIngressBehindOtherProxies(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "fronted", Machines: 1}))
	httpPort, httpsPort := startCDN(c, "10.77.0.11:443")
	server := pebble.Start(t, pebble.Options{
		Bin: cluster.Bin, Wrap: []string{"nsenter", "--net=" + c.Lab.Netns()}, Address: "10.77.0.1",
		Ports:  [3]int{14000, 8053, 8055},
		Target: "10.77.0.1", HTTPPort: httpPort, TLSPort: httpsPort, Lifetime: 12 * time.Second,
	})
	c.Ctl("ingress", "enable", "--acme", server.Directory, "--acme-root", server.RootFile)
	c.Ctl("secret", "set", "staff", c.File("staff", "ann:{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M=\n"))
	c.Must("m1", "sh", "-c", "mkdir -p /srv/wiki; echo the wiki >/srv/wiki/index.html")
	c.Ctl("start", c.File("wiki.service", "[Service]\nExecStart=busybox httpd -f -p 8080 -h /srv/wiki\n"+
		website.Routed(frontedHost+" password=staff preflight=https://app.example.org")))
	c.Eventually("both challenges fail at a CDN that is not trusted", 2*cluster.Soon, func() (string, bool) {
		said := c.Try("routes").String()
		return said, strings.Contains(said, "returned 502, and TLS-ALPN-01: ")
	})
	c.Ctl("ingress", "enable", "--trusted-proxy", "10.77.0.1")
	c.Ctl("ingress", "retry")
	var last *x509.Certificate
	for _, what := range []string{"a certificate is issued", "it is renewed"} {
		before := last
		c.Eventually(what, 2*cluster.Soon, func() (string, bool) {
			last = website.Served(c, "10.77.0.11", frontedHost)
			return c.Try("routes").String(), last != nil && !last.Equal(before) && last.VerifyHostname(frontedHost) == nil
		})
	}
	movesBehindWebServer(c)
}

// startCDN starts a proxy that redirects HTTP to HTTPS, and forwards HTTPS without verifying the origin.
func startCDN(c *cluster.Cluster, origin string) (httpPort, httpsPort int) {
	serve := func(h http.Handler, start func(*httptest.Server)) int {
		listener, err := c.Lab.Listen()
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
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return c.Lab.Dial(ctx, origin) },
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
func movesBehindWebServer(c *cluster.Cluster) {
	refuses := func(want string, args ...string) {
		c.Helper()
		if r := c.Try(args...); r.Code == 0 || !strings.Contains(r.Stderr, want) {
			c.Fatalf("want a refusal with %q:\n%s", want, r)
		}
	}
	answers := func(want string, args ...string) {
		c.Helper()
		out, _ := c.On("m1", append([]string{"curl", "-sSik", "--connect-to", frontedHost + "::10.77.0.11:"}, args...)...)
		if !strings.Contains(out, want) {
			c.Fatalf("curl %v: want %q in:\n%s", args, want, out)
		}
	}
	refuses("port 7421", "ingress", "enable", "--local-ports", "7080,7421")
	refuses("two different ports", "ingress", "enable", "--local-ports", "7080")
	refuses("floating address", "ingress", "enable", "--local-ports", "7080,7443", "--address", "10.77.0.100/24")
	c.Ctl("ingress", "enable", "--acme=", "--local-ports", "7080,7443", "--trusted-proxy", "127.0.0.1")
	answers("the wiki", "-u", "ann:test", "-H", "X-Forwarded-Proto: https", "-H", "Host: "+frontedHost, "127.0.0.1:7080")
	answers("curl: (7)", frontedHost+":7080")
	if said := c.Must("m1", "clusterctl", "doctor"); !strings.Contains(said, "no program listens on port 443") {
		c.Errorf("without a web server, doctor says:\n%s", said)
	}
	var front []string
	for public, local := range map[string]string{"80": "7080", "443": "7443"} {
		name := "front" + public
		c.Ctl("load", c.File(name+".service",
			"[Service]\nExecStart=/lib/systemd/systemd-socket-proxyd 127.0.0.1:"+local+"\n"))
		c.Ctl("start", c.File(name+".socket", "[Socket]\nListenStream="+public+"\n"))
		front = append(front, name+".socket", name+".service")
	}
	site := "https://" + frontedHost
	answers("Location: "+site+"/a", frontedHost+"/a")
	answers("the wiki", "-u", "ann:test", site)
	answers(" 204", "-X", "OPTIONS",
		"-H", "Origin: https://app.example.org", "-H", "Access-Control-Request-Method: PUT", site)
	if said := c.Must("m1", "clusterctl", "doctor", "--all"); !strings.Contains(said, "serves the present routes") {
		c.Errorf("doctor says:\n%s", said)
	}
	refuses("free ports 80 and 443", "ingress", "enable", "--local-ports=")
	c.Ctl(append([]string{"destroy"}, front...)...)
	c.Ctl("ingress", "enable", "--local-ports=")
	answers("the wiki", "-u", "ann:test", site)
}
