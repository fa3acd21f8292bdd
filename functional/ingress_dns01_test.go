package functional

import (
	"crypto/x509"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/bind"
	"github.com/clusterd/clusterd/functional/harness/pebble"
	"github.com/clusterd/clusterd/functional/lab"
)

// dnsLab is two ingress machines with an ACME server and BIND. No site has an address there, so the
// ACME server can call none.
type dnsLab struct {
	*cluster
	names    *bind.Server
	acme     *pebble.Server
	deployer []string
}

func TestIngressCertificatesByDNS(t *testing.T) {
	takeTurn(t)
	c := dnsLab{cluster: ownCluster(t, servers(lab.Options{Name: "dns01", Machines: 2}))}
	beside := []string{"nsenter", "--net=" + c.lab.Netns()}
	c.names = bind.Start(t, bind.Options{Bin: bin, Wrap: beside, Address: "10.77.0.1:53", Dial: c.lab.Dial,
		Zones: map[string]string{"example.test": "", "other.test": "_acme-challenge.shop CNAME shop.example.test."}})
	c.acme = pebble.Start(t, pebble.Options{Bin: bin, Wrap: beside, Address: "10.77.0.1", Ports: [3]int{14000, 8053, 8055},
		Resolver: c.names.Address, Target: "10.77.0.1", HTTPPort: 80, TLSPort: 443, Lifetime: time.Hour})
	for _, m := range c.running() {
		c.must(m, "sh", "-c", "rm /etc/resolv.conf; echo nameserver 10.77.0.1 >/etc/resolv.conf")
	}
	c.ctl("secret", "set", "dns", c.file("wrong.key", c.names.NewKey()))
	c.ctl("ingress", "enable", "--acme", c.acme.Directory, "--acme-root", c.acme.RootFile,
		"--acme-dns", "rfc2136:10.77.0.1", "--acme-dns-secret", "dns",
		"--acme-dns-domains", "example.test,*.preview.example.test,other.test")
	c.adviceEnds("rejects the key", "clusterctl secret set dns FILE", "FILE", c.file("right.key", c.names.Key))
	c.deployer = c.as("ci", "deployer", "--set", "pr-1", "--set", "pr-2")
	c.servesPreviews()
	c.servesWildcardRoute()
	c.ordersByCommand()
	c.keepsCredentials()
}

func redirecting(hosts string) string {
	return "[X-Cluster]\nRoute=" + hosts + " redirect=example.org\n"
}

// serves waits until both machines have the same certificate for a host, which has only one name.
func (c dnsLab) serves(host, name string) *x509.Certificate {
	c.Helper()
	leaf := c.serveNew(host, nil)
	if !slices.Equal(leaf.DNSNames, []string{name}) {
		c.Errorf("the certificate of %s is for %q, want %s", host, leaf.DNSNames, name)
	}
	return leaf
}

func (c dnsLab) wantOrders(want int, record string, made int) {
	c.Helper()
	left := c.names.TXT(record)
	if got := c.acme.Orders(); got != want || c.names.Added(record) != made || len(left) > 0 {
		c.Errorf("%d orders, want %d; %s has had %d records, want %d, and still has %q",
			got, want, record, c.names.Added(record), made, left)
	}
}

// preview has the deployer apply a set, with more lines of [Container].
func (c dnsLab) preview(set, lines string) result {
	text := "[Container]\nImage=busybox\nUserNS=auto\nDropCapability=NET_RAW\nRunInit=true\nExec=sleep infinity\n" +
		lines +
		redirecting(set+".preview.example.test") + "UpdateSettle=1\n"
	return c.try(append(slices.Clone(c.deployer), "apply", "--yes", "--set", set, c.file(set+".container", text))...)
}

func (c dnsLab) servesPreviews() {
	wildcard := c.serves("any.preview.example.test", "*.preview.example.test")
	for _, set := range []string{"pr-1", "pr-2"} {
		host := set + ".preview.example.test"
		c.ctl("grant", "--set", set, "--host", host)
		if r := c.preview(set, ""); r.code != 0 {
			c.Fatal(r)
		}
		if !c.serveNew(host, nil).Equal(wildcard) {
			c.Errorf("%s has a certificate of its own", host)
		}
	}
	r := c.try(append(slices.Clone(c.deployer), "routes")...)
	if r.code != 0 || strings.Contains(r.stdout, "being issued") {
		c.Errorf("the deployer's routes lack their certificate: %v", r)
	}
	c.wantOrders(1, "_acme-challenge.preview.example.test", 1)
}

// servesWildcardRoute orders a wildcard and its parent at once, whose records have one name.
func (c dnsLab) servesWildcardRoute() {
	c.ctl("start", c.file("apps.service", sleeper(redirecting("apps.example.test *.apps.example.test"))))
	c.serves("one.apps.example.test", "*.apps.example.test")
	c.serves("apps.example.test", "apps.example.test")
	c.wantOrders(3, "_acme-challenge.apps.example.test", 2)
}

// ordersByCommand runs a command in the real sandbox, for a name that a CNAME record delegates.
// The proxies are killed once the first record exists.
func (c dnsLab) ordersByCommand() {
	listener, err := c.lab.Listen()
	if err != nil {
		c.Fatal(err)
	}
	var hasHung, keepsRecords atomic.Bool
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("token") != "the-hooks-token" || r.FormValue("user") == "0" {
			http.Error(w, "wrong token, or root", http.StatusForbidden)
			return
		}
		if r.FormValue("verb") == "cleanup" && keepsRecords.Load() {
			http.Error(w, "try later", http.StatusServiceUnavailable)
			return
		}
		err := c.names.Update("example.test", r.FormValue("name"), r.FormValue("value"), r.FormValue("verb") == "present")
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
		} else if r.FormValue("verb") == "present" && !hasHung.Swap(true) {
			<-r.Context().Done()
		}
	})}
	go server.Serve(listener)
	defer server.Close()
	const program = "/usr/local/bin/dns-hook"
	script := fmt.Sprintf(`#!/bin/sh
set -x
curl -sSf -d "token=$(cat "$SECRET_FILE")&user=$(id -u)&verb=$1&name=$2&value=$3" http://%s/
`, listener.Addr())
	for _, m := range c.running() {
		c.pipe(m, []byte(script), "set -e; install -D /dev/null "+program+"; cat >"+program)
	}
	c.ctl("secret", "set", "dns", c.file("token", "an-expired-token"))
	c.ctl("ingress", "enable", "--acme-dns", program)
	c.ctl("start", c.file("shop.service", sleeper(redirecting("shop.other.test"))))
	c.eventually("routes names the command's failure", soon, func() (string, bool) {
		r := c.try("routes")
		return r.String(), strings.Contains(r.stdout+r.stderr, "dns-hook present failed on m")
	})
	c.ctl("secret", "set", "dns", c.file("token", "the-hooks-token"))
	c.eventually("the command has made its record", soon, func() (string, bool) { return "", hasHung.Load() })
	for _, m := range c.running() {
		c.must(m, "systemctl", "kill", "--signal=KILL", "clusterd-ingress")
	}
	c.serves("shop.other.test", "shop.other.test")
	if left := c.names.TXT("shop.example.test"); len(left) > 0 || c.names.Added("shop.example.test") != 2 {
		c.Errorf("the command has made %d records, and left %q", c.names.Added("shop.example.test"), left)
	}

	keepsRecords.Store(true)
	c.ctl("start", c.file("blog.service", sleeper(redirecting("blog.example.test"))))
	c.awaitStatus("its TXT record was not removed", true)
	keepsRecords.Store(false)
	c.adviceEnds("its TXT record was not removed", "clusterctl ingress retry")
	c.eventually("the record is gone", soon, func() (string, bool) {
		left := c.names.TXT("_acme-challenge.blog.example.test")
		return fmt.Sprint(left), len(left) == 0
	})
}

func (c dnsLab) keepsCredentials() {
	if r := c.preview("pr-1", "Secret=dns\n"); r.code != 5 {
		c.Errorf("a deployer's unit names the secret: %v", r)
	}
	log := c.journal("m1", "clusterd-ingress") + c.journal("m2", "clusterd-ingress")
	if !strings.Contains(log, "token=[secret]") {
		c.Errorf("the journals lack the output of the command that has failed:\n%s", log)
	}
	for _, m := range c.running() {
		seen := c.must(m, "sh", "-c", `journalctl -o cat >/var/tmp/journal; grep -rlaF -e an-expired-token -e the-hooks-token -e "$0" \
			/var/tmp/journal /var/lib/clusterd /var/lib/clusterd-ingress/ /run/clusterd-ingress/ || true`, c.names.Secret)
		if seen != "" {
			c.Errorf("%s has the credentials unsealed: %s", m, seen)
		}
	}
}
