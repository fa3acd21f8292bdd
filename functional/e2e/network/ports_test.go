package network

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestPortByIPv6: systemd runs a proxy for callers by IPv6 while a port is
// published for them, starts it again when it is killed, and ends it afterwards.
func TestPortByIPv6(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "proxy", Machines: 1, Bare: true}))
	c.NeedsProgram("wget")
	c.Must("m1", "nsrun", "pull", "-q", "busybox")
	start := func(name, port string) {
		t.Helper()
		c.Must("m1", "systemd-run", "-q", "--collect", "--unit", name, "nsrun", "run", "--rm", "--name", name, "-p", port+":80",
			"busybox", "sh", "-c", "echo hello >/index.html; exec httpd -f -p 80 -h /")
	}
	served := func(at string) {
		t.Helper()
		c.Eventually("the page at "+at, cluster.Soon, func() (string, bool) {
			seen := c.Must("m1", "sh", "-c", "wget -q -T 2 -t 1 -O - 'http://"+at+"/' || echo nothing")
			return seen, seen == "hello"
		})
	}
	proxy := func() string { return c.Show("m1", "nsrun-proxy.service", "ActiveState")["ActiveState"] }
	start("local", "127.0.0.1:8081")
	served("127.0.0.1:8081")
	if state := proxy(); state != "inactive" {
		t.Errorf("nothing is published for IPv6, and the proxy is %s", state)
	}
	for range 2 {
		start("web", "8080")
		served("[::1]:8080")
		start("own", "[::1]:8081")
		served("[::1]:8081")
		c.Must("m1", "systemctl", "kill", "-s", "KILL", "nsrun-proxy.service")
		served("[::1]:8080")
		c.Must("m1", "systemctl", "stop", "web", "own")
		c.Eventually("the proxy ends", cluster.Soon, func() (string, bool) { state := proxy(); return state, state == "inactive" })
	}
	served("127.0.0.1:8081")
}

// TestEveryPortRefusesStrangers finds every TCP port of the machines, and
// knocks at each without credentials: in the clear and by TLS.
func TestEveryPortRefusesStrangers(t *testing.T) {
	cluster.TakeTurn(t)
	// in a shared one, other tests start more services
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "strangers"}))
	for _, m := range c.Machines() {
		// Except resolved's, those that a unit publishes on purpose, and the name server's, which
		// answers only the machine and its containers.
		out := c.Must(m.Hostname, "sh", "-c", "ss -Htlnp | grep -v -e '\"systemd-resolve\"' -e '\"nsrun-network\"' -e '\\.86\\.5[34]:53 '")
		for line := range strings.Lines(out) {
			address := strings.Fields(line)[3]
			host, port, err := net.SplitHostPort(address)
			if err != nil {
				t.Fatalf("machine %s: ss: %q", m.Hostname, line)
			}
			if host != m.Address || !strings.Contains(" 7421 7422 7423 7424 ", " "+port+" ") {
				t.Errorf("machine %s listens at %s, which is none of ours", m.Hostname, address)
				continue
			}
			refusesPlaintext(c, address)
			refusesNoCertificate(c, address)
		}
		if strings.Count(out, "\n")+1 != 4 {
			t.Errorf("machine %s: want 4 ports, got:\n%s", m.Hostname, out)
		}
	}
}

// refusesPlaintext fails unless a port ends the connection of a client that speaks HTTP,
// or says in TLS or by an error that it refuses it.
func refusesPlaintext(c *cluster.Cluster, address string) {
	c.Helper()
	conn := dial(c, address)
	defer conn.Close()
	if _, err := conn.Write([]byte("GET /v1/units HTTP/1.1\r\nHost: x\r\n\r\n")); err != nil {
		return // refused right away
	}
	line, err := bufio.NewReader(conn).ReadString('\n')
	if strings.Contains(line, " 200 ") || strings.Contains(line, "{") {
		c.Errorf("%s answers in the clear: %q", address, line)
	}
	notSilent(c, address, err)
}

// refusesNoCertificate fails unless a port refuses a TLS client without
// credentials. A TLS 1.3 client learns of the refusal by its first read.
func refusesNoCertificate(c *cluster.Cluster, address string) {
	c.Helper()
	conn := tls.Client(dial(c, address), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2", "http/1.1"}})
	defer conn.Close()
	if err := conn.Handshake(); err != nil {
		notSilent(c, address, err)
		return
	}
	_, _ = conn.Write([]byte("GET /v1/units HTTP/1.1\r\nHost: x\r\n\r\n"))
	// HTTP/2's first frame, the server's settings, comes unasked.
	said, err := io.ReadAll(io.LimitReader(conn, 4096))
	if strings.Contains(string(said), "200") || strings.Contains(string(said), "units") {
		c.Errorf("%s answers a client without a certificate: %q", address, said)
	}
	notSilent(c, address, err)
}

// notSilent fails when a port said nothing: it may have been busy, which is not a refusal.
func notSilent(c *cluster.Cluster, address string, err error) {
	c.Helper()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.Errorf("%s neither answers nor refuses within %v", address, cluster.Soon)
	}
}

func dial(c *cluster.Cluster, address string) net.Conn {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), cluster.Soon)
	defer cancel()
	conn, err := c.Lab.Dial(ctx, address)
	if err != nil {
		c.Fatalf("reach %s: %v", address, err)
	}
	if err := conn.SetDeadline(time.Now().Add(cluster.Soon)); err != nil {
		c.Fatal(err)
	}
	return conn
}
