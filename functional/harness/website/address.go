package website

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

const (
	Floating4 = "10.77.0.153"
	Floating6 = "fd77::153"
	// FloatingService answers with its machine's name.
	FloatingService = `[Service]
ExecStart=/bin/busybox httpd -f -p 8053 -h /etc
Restart=always
[X-Cluster]
UpdateSettle=1
Address=` + Floating4 + "/24 " + Floating6 + "/64\n"
)

// GiveIPv6 adds a network to running machines, and waits until the cluster knows of it.
func GiveIPv6(c *cluster.Cluster, machines ...string) {
	c.Helper()
	c.Beside("ip address replace fd77::1/64 dev lab0 nodad")
	for _, m := range machines {
		c.Must(m, "ip", "address", "replace", "fd77::1"+m[1:]+"/64", "dev", "eth0", "nodad")
	}
	AwaitNetworkOf(c, "fd77::999/64")
}

// AwaitNetworkOf waits until all machines can have a floating address.
func AwaitNetworkOf(c *cluster.Cluster, address string) {
	c.Helper()
	probe := c.File("probe.service", cluster.Sleeper("[X-Cluster]\nAddress="+address+"\n"))
	c.Eventually("the machines report their new network", cluster.Soon, func() (string, bool) {
		r := c.Try("explain", "--all", probe)
		return r.String(), r.Code == 0 && !strings.Contains(r.Stdout, "is on no network")
	})
}

// WithAddress names those of the machines that have an address.
func WithAddress(c *cluster.Cluster, ip string, machines ...string) string {
	c.Helper()
	return strings.Join(slices.DeleteFunc(slices.Clone(machines), func(m string) bool {
		return c.Must(m, "ip", "-oneline", "address", "show", "to", ip) == ""
	}), " ")
}

// HostnameAt asks a web server for its /etc/hostname; empty: no answer.
func HostnameAt(c *cluster.Cluster, ip, port string, within time.Duration) string {
	ctx, cancel := context.WithTimeout(c.Context(), within)
	defer cancel()
	conn, err := c.Lab.Dial(ctx, net.JoinHostPort(ip, port))
	if err != nil {
		return ""
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(within))
	fmt.Fprint(conn, "GET /hostname HTTP/1.0\r\n\r\n")
	answer, _ := io.ReadAll(conn)
	_, name, _ := strings.Cut(string(answer), "\r\n\r\n")
	return strings.TrimSpace(name)
}
