package web

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"strings"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/webclient"
	"github.com/clusterd/clusterd/functional/harness/website"
)

// teamBrowser starts a browser that finds the published page at the ingress, and no other outside host.
// It trusts only the key whose certificate the cluster's authority has vouched for.
func teamBrowser(m webclient.Teammate) *webclient.Tab {
	key := sha256.Sum256(m.Ask("GET", "/").TLS.PeerCertificates[0].RawSubjectPublicKeyInfo)
	rules := "MAP cluster.example.org " + webclient.Forward(m.Visitor.Cluster, m.Address+":443") + ", MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"
	return webclient.Browser(m.Visitor.Cluster, chromedp.Flag("host-resolver-rules", rules),
		chromedp.Flag("ignore-certificate-errors-spki-list", base64.StdEncoding.EncodeToString(key[:])))
}

func browses(m webclient.Teammate) {
	link := func(flags ...string) string {
		return strings.TrimSpace(m.Ctl(append([]string{"web", "--no-open"}, flags...)...))
	}
	t := teamBrowser(m).LogIn(link())
	if !webclient.Evaluate[bool](t, "isSecureContext && location.protocol === 'https:'") {
		t.Error("the page came without TLS")
	}
	t.Open("/units/other.service")
	t.Sees("#journal", "Started")
	confirms(t, "Restart", "clusterctl restart other.service")
	t.Open("/units?sort=-memory")
	t.Sees("tbody tr:first-child", "clusterd-web", "%", "MiB")
	keepsRelease(t)
	showsFailingSite(t, m.Visitor)
	click(t, "Log out")
	t.Sees("#login", "You have logged out")

	// Links and sessions end with the certificate that has made them, as they do after their own lifetimes.
	flags := webclient.As(m.Visitor.Cluster, "brief", "viewer")
	m.Must("m1", "cp", "/var/tmp/brief.crt", "/var/tmp/brief.key", controlplane.PKIDir)
	end := time.Now().Add(cluster.Soon)
	controlplane.SignAgain(m.Visitor.Cluster, "m1", "brief", "ca", func(cert *x509.Certificate) { cert.NotAfter = end })
	flags = append(flags, "--cert", m.File("short.crt", m.Must("m1", "cat", controlplane.PKIDir+"brief.crt")+"\n"))
	unused := link(flags...)
	t.LogIn(link(flags...))
	t.Sees("#who", "brief")
	t.Eventually("the open view ends", 2*cluster.Soon, func() (string, bool) { return t.Text("body"), t.Text("main") == "" })
	if t.Sees("#login", "session has ended"); time.Until(end) > time.Second {
		t.Errorf("the session has ended %v too early", time.Until(end))
	}
	late := t.NewTab()
	late.Do(chromedp.Navigate(unused))
	late.Sees("#login", "has expired")
	picture(late, "expired")
}

// showsFailingSite has a site whose instance is ready, and fails each request.
func showsFailingSite(t *webclient.Tab, v website.Visitor) {
	t.In(console.Unpack(t.Cluster, `-- blog/blog.container --
[Container]
Image=busybox
StopSignal=KILL
Exec=sh -c 'mkdir -p /tmp/cgi-bin; printf "#!/bin/sh\\ntest -e /tmp/broken && echo Status: 500 Broken\\necho Content-Type: text/plain\\necho\\necho blog page\\n" >/tmp/cgi-bin/index.cgi; chmod +x /tmp/cgi-bin/index.cgi; exec httpd -f -p 8080 -h /tmp'
`+website.Routed("blog.example.org")), "apply", "--yes", "blog")
	defer t.Ctl("destroy", "--yes", "--set", "blog")
	v.Gets("https://blog.example.org/", "blog")
	t.Ctl("exec", "blog", "touch", "/tmp/broken")
	t.Open("/")
	t.Eventually("the site is down", 3*cluster.Soon, func() (string, bool) {
		_, err := v.Request("GET", "https://blog.example.org/")
		return t.Text("main"), err != nil && strings.Contains(t.Text(".problems"), "blog.example.org is down")
	})
	click(t, "blog.example.org")
	if t.Sees(".pair", "blog.example.org", "is down"); strings.Contains(t.Text(".pair"), "ready") {
		t.Errorf("the route's row has %s", t.Text(".pair"))
	}
	picture(t, "site-down")
}
