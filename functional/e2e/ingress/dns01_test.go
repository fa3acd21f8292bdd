package ingress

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
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/pebble"
	"github.com/clusterd/clusterd/functional/harness/webclient"
	"github.com/clusterd/clusterd/functional/lab"
)

// dnsLab is two ingress machines with an ACME server and BIND. No site has an address there, so the
// ACME server can call none.
type dnsLab struct {
	*cluster.Cluster
	names    *bind.Server
	acme     *pebble.Server
	deployer []string
}

func TestIngressCertificatesByDNS(t *testing.T) {
	cluster.TakeTurn(t)
	c := dnsLab{Cluster: cluster.Boot(t, cluster.Servers(lab.Options{Name: "dns01", Machines: 2}))}
	beside := []string{"nsenter", "--net=" + c.Lab.Netns()}
	c.names = bind.Start(t, bind.Options{Bin: cluster.Bin, Wrap: beside, Address: "10.77.0.1:53", Dial: c.Lab.Dial,
		Zones: map[string]string{"example.test": "", "other.test": "_acme-challenge.shop CNAME shop.example.test."}})
	c.acme = pebble.Start(t, pebble.Options{Bin: cluster.Bin, Wrap: beside, Address: "10.77.0.1",
		Ports:    [3]int{14000, 8053, 8055},
		Resolver: c.names.Address, Target: "10.77.0.1", HTTPPort: 80, TLSPort: 443, Lifetime: time.Hour})
	for _, m := range c.Running() {
		c.Must(m, "sh", "-c", "rm /etc/resolv.conf; echo nameserver 10.77.0.1 >/etc/resolv.conf")
	}
	c.Ctl("secret", "set", "dns", c.File("wrong.key", c.names.NewKey()))
	c.Ctl("ingress", "enable", "--acme", c.acme.Directory, "--acme-root", c.acme.RootFile,
		"--acme-dns", "rfc2136:10.77.0.1", "--acme-dns-secret", "dns",
		"--acme-dns-domains", "example.test,*.preview.example.test,other.test")
	diagnosis.AdviceEnds(c.Cluster, "rejects the key", "clusterctl secret set dns FILE", "FILE", c.File("right.key", c.names.Key))
	c.deployer = webclient.As(c.Cluster, "ci", "deployer", "--set", "pr-1", "--set", "pr-2")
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
	leaf := serveNew(c.Cluster, host, nil)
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
func (c dnsLab) preview(set, lines string) cluster.Result {
	text := "[Container]\nImage=busybox\nUserNS=auto\nDropCapability=NET_RAW\nRunInit=true\nExec=sleep infinity\n" +
		lines +
		redirecting(set+".preview.example.test") + "UpdateSettle=1\n"
	return c.Try(append(slices.Clone(c.deployer), "apply", "--yes", "--set", set, c.File(set+".container", text))...)
}

func (c dnsLab) servesPreviews() {
	wildcard := c.serves("any.preview.example.test", "*.preview.example.test")
	for _, set := range []string{"pr-1", "pr-2"} {
		host := set + ".preview.example.test"
		c.Ctl("grant", "--set", set, "--host", host)
		if r := c.preview(set, ""); r.Code != 0 {
			c.Fatal(r)
		}
		if !serveNew(c.Cluster, host, nil).Equal(wildcard) {
			c.Errorf("%s has a certificate of its own", host)
		}
	}
	r := c.Try(append(slices.Clone(c.deployer), "routes")...)
	if r.Code != 0 || strings.Contains(r.Stdout, "being issued") {
		c.Errorf("the deployer's routes lack their certificate: %v", r)
	}
	c.wantOrders(1, "_acme-challenge.preview.example.test", 1)
}

// servesWildcardRoute orders a wildcard and its parent at once, whose records have one name.
func (c dnsLab) servesWildcardRoute() {
	c.Ctl("start", c.File("apps.service", cluster.Sleeper(redirecting("apps.example.test *.apps.example.test"))))
	c.serves("one.apps.example.test", "*.apps.example.test")
	c.serves("apps.example.test", "apps.example.test")
	c.wantOrders(3, "_acme-challenge.apps.example.test", 2)
}

// ordersByCommand runs a command in the real sandbox, for a name that a CNAME record delegates.
// The proxies are killed once the first record exists.
func (c dnsLab) ordersByCommand() {
	listener, err := c.Lab.Listen()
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
	for _, m := range c.Running() {
		c.Pipe(m, []byte(script), "set -e; install -D /dev/null "+program+"; cat >"+program)
	}
	c.Ctl("secret", "set", "dns", c.File("token", "an-expired-token"))
	c.Ctl("ingress", "enable", "--acme-dns", program)
	c.Ctl("start", c.File("shop.service", cluster.Sleeper(redirecting("shop.other.test"))))
	c.Eventually("routes names the command's failure", cluster.Soon, func() (string, bool) {
		r := c.Try("routes")
		return r.String(), strings.Contains(r.Stdout+r.Stderr, "dns-hook present failed on m")
	})
	c.Ctl("secret", "set", "dns", c.File("token", "the-hooks-token"))
	c.Eventually("the command has made its record", cluster.Soon, func() (string, bool) { return "", hasHung.Load() })
	for _, m := range c.Running() {
		c.Must(m, "systemctl", "kill", "--signal=KILL", "clusterd-ingress")
	}
	c.serves("shop.other.test", "shop.other.test")
	if left := c.names.TXT("shop.example.test"); len(left) > 0 || c.names.Added("shop.example.test") != 2 {
		c.Errorf("the command has made %d records, and left %q", c.names.Added("shop.example.test"), left)
	}

	keepsRecords.Store(true)
	c.Ctl("start", c.File("blog.service", cluster.Sleeper(redirecting("blog.example.test"))))
	diagnosis.AwaitStatus(c.Cluster, "its TXT record was not removed", true)
	keepsRecords.Store(false)
	diagnosis.AdviceEnds(c.Cluster, "its TXT record was not removed", "clusterctl ingress retry")
	c.Eventually("the record is gone", cluster.Soon, func() (string, bool) {
		left := c.names.TXT("_acme-challenge.blog.example.test")
		return fmt.Sprint(left), len(left) == 0
	})
}

func (c dnsLab) keepsCredentials() {
	if r := c.preview("pr-1", "Secret=dns\n"); r.Code != 5 {
		c.Errorf("a deployer's unit names the secret: %v", r)
	}
	log := c.Journal("m1", "clusterd-ingress") + c.Journal("m2", "clusterd-ingress")
	if !strings.Contains(log, "token=[secret]") {
		c.Errorf("the journals lack the output of the command that has failed:\n%s", log)
	}
	for _, m := range c.Running() {
		seen := c.Must(m, "sh", "-c", `journalctl -o cat >/var/tmp/journal; grep -rlaF -e an-expired-token -e the-hooks-token -e "$0" \
			/var/tmp/journal /var/lib/clusterd /var/lib/clusterd-ingress/ /run/clusterd-ingress/ || true`, c.names.Secret)
		if seen != "" {
			c.Errorf("%s has the credentials unsealed: %s", m, seen)
		}
	}
}
