package functional

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"strings"
	"time"

	"github.com/chromedp/chromedp"
)

// teamBrowser starts a browser that finds the published page at the ingress, and no other outside host.
// It trusts only the key whose certificate the cluster's authority has vouched for.
func (m teammate) teamBrowser() *tab {
	key := sha256.Sum256(m.ask("GET", "/").TLS.PeerCertificates[0].RawSubjectPublicKeyInfo)
	rules := "MAP cluster.example.org " + m.forward(m.address+":443") + ", MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"
	return m.browser(chromedp.Flag("host-resolver-rules", rules),
		chromedp.Flag("ignore-certificate-errors-spki-list", base64.StdEncoding.EncodeToString(key[:])))
}

func (m teammate) browses() {
	link := func(flags ...string) string {
		return strings.TrimSpace(m.ctl(append([]string{"web", "--no-open"}, flags...)...))
	}
	t := m.teamBrowser().logIn(link())
	if !evaluate[bool](t, "isSecureContext && location.protocol === 'https:'") {
		t.Error("the page came without TLS")
	}
	t.open("/units/other.service")
	t.sees("#journal", "Started")
	t.confirms("Restart", "clusterctl restart other.service")
	t.open("/units?sort=-memory")
	t.sees("tbody tr:first-child", "clusterd-web", "%", "MiB")
	t.keepsRelease()
	t.showsFailingSite(m.visitor)
	t.click("Log out")
	t.sees("#login", "You have logged out")

	// Links and sessions end with the certificate that has made them, as they do after their own lifetimes.
	flags := m.as("brief", "viewer")
	m.must("m1", "cp", "/var/tmp/brief.crt", "/var/tmp/brief.key", pkiDir)
	end := time.Now().Add(soon)
	m.signAgain("m1", "brief", "ca", func(cert *x509.Certificate) { cert.NotAfter = end })
	flags = append(flags, "--cert", m.file("short.crt", m.must("m1", "cat", pkiDir+"brief.crt")+"\n"))
	unused := link(flags...)
	t.logIn(link(flags...))
	t.sees("#who", "brief")
	t.eventually("the open view ends", 2*soon, func() (string, bool) { return t.text("body"), t.text("main") == "" })
	if t.sees("#login", "session has ended"); time.Until(end) > time.Second {
		t.Errorf("the session has ended %v too early", time.Until(end))
	}
	late := t.newTab()
	late.do(chromedp.Navigate(unused))
	late.sees("#login", "has expired")
	late.picture("expired")
}

// showsFailingSite has a site whose instance is ready, and fails each request.
func (t *tab) showsFailingSite(v visitor) {
	t.in(t.unpack(`-- blog/blog.container --
[Container]
Image=busybox
StopSignal=KILL
Exec=sh -c 'mkdir -p /tmp/cgi-bin; printf "#!/bin/sh\\ntest -e /tmp/broken && echo Status: 500 Broken\\necho Content-Type: text/plain\\necho\\necho blog page\\n" >/tmp/cgi-bin/index.cgi; chmod +x /tmp/cgi-bin/index.cgi; exec httpd -f -p 8080 -h /tmp'
`+routed("blog.example.org")), "apply", "--yes", "blog")
	defer t.ctl("destroy", "--yes", "--set", "blog")
	v.gets("https://blog.example.org/", "blog")
	t.ctl("exec", "blog", "touch", "/tmp/broken")
	t.open("/")
	t.eventually("the site is down", 3*soon, func() (string, bool) {
		_, err := v.request("GET", "https://blog.example.org/")
		return t.text("main"), err != nil && strings.Contains(t.text(".problems"), "blog.example.org is down")
	})
	t.click("blog.example.org")
	if t.sees(".pair", "blog.example.org", "is down"); strings.Contains(t.text(".pair"), "ready") {
		t.Errorf("the route's row has %s", t.text(".pair"))
	}
	t.picture("site-down")
}
