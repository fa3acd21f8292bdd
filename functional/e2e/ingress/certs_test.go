package ingress

import (
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/pebble"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

// serveNew waits until two machines have the same certificate from Pebble, other than old.
func serveNew(c *cluster.Cluster, host string, old *x509.Certificate) (leaf *x509.Certificate) {
	c.Helper()
	c.Eventually("m1 and m2 have the same new certificate for "+host, 4*cluster.Soon, func() (string, bool) {
		leaf = website.Served(c, "10.77.0.11", host)
		return fmt.Sprint("m1 has one: ", leaf != nil), leaf != nil && !leaf.Equal(old) && leaf.VerifyHostname(host) == nil &&
			strings.Contains(leaf.Issuer.CommonName, "Pebble") && leaf.Equal(website.Served(c, "10.77.0.12", host))
	})
	return leaf
}

// All names lead to m1, which becomes an ingress machine only when m2 has begun the order.
func TestIngressCertificatesByACME(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "acme", Machines: 2}))
	const host = "wiki.example.org"
	server := pebble.Start(t, pebble.Options{Bin: cluster.Bin, Wrap: []string{"nsenter", "--net=" + c.Lab.Netns()},
		Address: "10.77.0.1", Ports: [3]int{14000, 8053, 8055},
		Target: "10.77.0.11", HTTPPort: 80, TLSPort: 443, Lifetime: 20 * time.Second})
	resume := server.Pause()
	c.Ctl("ingress", "enable", "--machines", "m2", "--acme", server.Directory, "--acme-root", server.RootFile)
	c.Ctl("start", c.File("wiki.service", cluster.Sleeper(website.Routed(host))))
	c.Says("m2", "clusterd-ingress", "certificate ordered")
	c.Must("m2", "systemctl", "kill", "--signal=KILL", "clusterd-ingress")
	c.Eventually("the lock ends, and the next proxy orders", 2*cluster.Soon, func() (string, bool) {
		log := c.Journal("m2", "clusterd-ingress")
		return log, strings.Count(log, "certificate ordered") == 2
	})
	c.Ctl("ingress", "enable", "--machines", "m1,m2")
	c.Eventually("m1 has the route", cluster.Soon, func() (string, bool) {
		code, _ := c.On("m1", "curl", "-so", "/dev/null", "-w", "%{http_code}", "-H", "Host: "+host, "http://10.77.0.11/")
		return code, strings.HasPrefix(code, "30")
	})
	resume()
	first := serveNew(c, host, nil)
	if news := server.Orders() - server.Replacements(); news != 1 || server.Accounts() != 1 {
		t.Errorf("%d first orders by %d accounts, want one of each", news, server.Accounts())
	}
	servesPrivateSite(c)
	serveNew(c, host, first)
	if server.Replacements() == 0 {
		t.Error("the renewal does not name the certificate that it replaces")
	}
	if seen := c.Must("m1", "sh", "-ec", `files=$(grep -rlaF certificates/hosts/`+host+` /var/lib/clusterd)
key=$(grep -A1 'BEGIN.*PRIVATE KEY' /var/lib/clusterd-ingress/certificates/`+host+` | tail -n 1)
[ -n "$key" ]; grep -laF "$key" $files || true`); seen != "" {
		t.Errorf("the registry, and so a backup, has the key unsealed: %s", seen)
	}
}

// servesPrivateSite gives a site a certificate of a limited authority, beside ACME.
func servesPrivateSite(c *cluster.Cluster) {
	const host = "admin.example.org"
	c.Must("m1", "sh", "-ec", `cd /root; clusterctl ingress ca --domains= >old.pem; clusterctl ingress ca --domains internal >other.pem`)
	if r := c.Try("start", c.File("admin.service", cluster.Sleeper("[X-Cluster]\n"+
		"Route="+host+" redirect=example.org certificate=cluster\n"))); !strings.Contains(r.Stderr, "outside the domains") {
		c.Errorf("want a warning:\n%s", r)
	}
	c.Must("m1", "sh", "-c", "clusterctl ingress ca --domains internal,example.org >/root/new.pem")
	for root, want := range map[string]string{"old": "verified 0", "new": "verified 0", "other": "permitted subtree violation"} {
		c.Eventually("curl with the "+root+" root says: "+want, cluster.Soon, func() (string, bool) {
			out, code := c.On("m1", "curl", "-sS", "-w", "verified %{exitcode}", "--cacert", "/root/"+root+".pem",
				"--connect-to", "::10.77.0.12", "https://"+host+"/")
			return fmt.Sprint(code, out), strings.Contains(out, want)
		})
	}
}
