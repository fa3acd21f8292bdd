package functional

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/pebble"
	"github.com/clusterd/clusterd/functional/lab"
)

// served returns the certificate that a machine has for a host; nil if the handshake fails.
func (c *cluster) served(address, host string) *x509.Certificate {
	plain, err := c.lab.Dial(c.Context(), net.JoinHostPort(address, "443"))
	if err != nil {
		return nil
	}
	defer plain.Close()
	_ = plain.SetDeadline(time.Now().Add(soon))
	conn := tls.Client(plain, &tls.Config{ServerName: host, InsecureSkipVerify: true}) // the callers look at it
	if conn.Handshake() != nil {
		return nil
	}
	return conn.ConnectionState().PeerCertificates[0]
}

// serveNew waits until two machines have the same certificate from Pebble, other than old.
func (c *cluster) serveNew(host string, old *x509.Certificate) (leaf *x509.Certificate) {
	c.Helper()
	c.eventually("m1 and m2 have the same new certificate for "+host, 4*soon, func() (string, bool) {
		leaf = c.served("10.77.0.11", host)
		return fmt.Sprint("m1 has one: ", leaf != nil), leaf != nil && !leaf.Equal(old) && leaf.VerifyHostname(host) == nil &&
			strings.Contains(leaf.Issuer.CommonName, "Pebble") && leaf.Equal(c.served("10.77.0.12", host))
	})
	return leaf
}

// All names lead to m1, which becomes an ingress machine only when m2 has begun the order.
func TestIngressCertificatesByACME(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "acme", Machines: 2}))
	const host = "wiki.example.org"
	server := pebble.Start(t, pebble.Options{Bin: bin, Wrap: []string{"nsenter", "--net=" + c.lab.Netns()}, Address: "10.77.0.1", Ports: [3]int{14000, 8053, 8055},
		Target: "10.77.0.11", HTTPPort: 80, TLSPort: 443, Lifetime: 20 * time.Second})
	resume := server.Pause()
	c.ctl("ingress", "enable", "--machines", "m2", "--acme", server.Directory, "--acme-root", server.RootFile)
	c.ctl("start", c.file("wiki.service", sleeper(routed(host))))
	c.says("m2", "clusterd-ingress", "certificate ordered")
	c.must("m2", "systemctl", "kill", "--signal=KILL", "clusterd-ingress")
	c.eventually("the lock ends, and the next proxy orders", 2*soon, func() (string, bool) {
		log := c.journal("m2", "clusterd-ingress")
		return log, strings.Count(log, "certificate ordered") == 2
	})
	c.ctl("ingress", "enable", "--machines", "m1,m2")
	c.eventually("m1 has the route", soon, func() (string, bool) {
		code, _ := c.on("m1", "curl", "-so", "/dev/null", "-w", "%{http_code}", "-H", "Host: "+host, "http://10.77.0.11/")
		return code, strings.HasPrefix(code, "30")
	})
	resume()
	first := c.serveNew(host, nil)
	if news := server.Orders() - server.Replacements(); news != 1 || server.Accounts() != 1 {
		t.Errorf("%d first orders by %d accounts, want one of each", news, server.Accounts())
	}
	c.servesPrivateSite()
	c.serveNew(host, first)
	if server.Replacements() == 0 {
		t.Error("the renewal does not name the certificate that it replaces")
	}
	if seen := c.must("m1", "sh", "-ec", `files=$(grep -rlaF certificates/hosts/`+host+` /var/lib/clusterd)
key=$(grep -A1 'BEGIN.*PRIVATE KEY' /var/lib/clusterd-ingress/certificates/`+host+` | tail -n 1)
[ -n "$key" ]; grep -laF "$key" $files || true`); seen != "" {
		t.Errorf("the registry, and so a backup, has the key unsealed: %s", seen)
	}
}

// servesPrivateSite gives a site a certificate of a limited authority, beside ACME.
func (c *cluster) servesPrivateSite() {
	const host = "admin.example.org"
	c.must("m1", "sh", "-ec", `cd /root; clusterctl ingress ca --domains= >old.pem; clusterctl ingress ca --domains internal >other.pem`)
	if r := c.try("start", c.file("admin.service", sleeper("[X-Cluster]\nRoute="+host+" redirect=example.org certificate=cluster\n"))); !strings.Contains(r.stderr, "outside the domains") {
		c.Errorf("want a warning:\n%s", r)
	}
	c.must("m1", "sh", "-c", "clusterctl ingress ca --domains internal,example.org >/root/new.pem")
	for root, want := range map[string]string{"old": "verified 0", "new": "verified 0", "other": "permitted subtree violation"} {
		c.eventually("curl with the "+root+" root says: "+want, soon, func() (string, bool) {
			out, code := c.on("m1", "curl", "-sS", "-w", "verified %{exitcode}", "--cacert", "/root/"+root+".pem", "--connect-to", "::10.77.0.12", "https://"+host+"/")
			return fmt.Sprint(code, out), strings.Contains(out, want)
		})
	}
}
