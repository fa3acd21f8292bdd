package functional

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

const (
	floating4, floating6 = "10.77.0.153", "fd77::153"
	fenced4, fenced6     = "10.77.0.154", "fd77::154"
	// floatingService answers with its machine's name.
	floatingService = `[Service]
ExecStart=/bin/busybox httpd -f -p 8053 -h /etc
Restart=always
[X-Cluster]
UpdateSettle=1
Address=` + floating4 + "/24 " + floating6 + "/64\n"
	fencedContainer = `[Container]
Image=busybox
UserNS=auto
Exec=httpd -f -p 8054 -h /etc
StopSignal=KILL
PublishPort=` + fenced4 + `:8054:8054
PublishPort=[` + fenced6 + `]:8054:8054
[X-Cluster]
UpdateSettle=1
Fencing=lease
MachineOf=float.service
Address=` + fenced4 + "/24 " + fenced6 + "/64\n"
)

// TestFloatingAddress follows addresses of both families from a neighbour of the machines.
func TestFloatingAddress(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "float", Config: quickLeases}))
	c.allow("8053:8054/tcp")
	c.giveIPv6("m1", "m2", "m3")
	c.ctl("start", c.file("float.service", floatingService), c.file("strict.container", fencedContainer))
	first := c.floatsAwayFrom("")
	c.staysWithItsUnit(first)

	c.ctl("machine", "drain", first)
	if has := c.withAddress(floating4, first) + c.withAddress(floating6, first); has != "" {
		t.Errorf("the drained %s still has an address", first)
	}
	second := c.floatsAwayFrom(first)
	c.ctl("machine", "restore", first)

	if err := c.lab.Partition(second); err != nil {
		t.Fatal(err)
	}
	others := slices.DeleteFunc([]string{"m1", "m2", "m3"}, func(m string) bool { return m == second })
	c.eventually("the other side has the fenced address", time.Minute, func() (string, bool) { return "", c.withAddress(fenced4, others...) != "" })
	if c.withAddress(fenced4, second) != "" || c.withAddress(floating4, second) != second {
		t.Errorf("%s is cut off, and must keep only the address without fencing:\n%s", second, c.must(second, "ip", "address"))
	}
	if err := c.lab.Heal(); err != nil {
		t.Fatal(err)
	}
	third := c.floatsAwayFrom(second)
	c.correctsItsNeighbours(third, second)

	if err := c.lab.Kill(third); err != nil {
		t.Fatal(err)
	}
	last := c.floatsAwayFrom(third)
	c.must(last, "sh", "-c", "systemctl stop clusterd && systemctl stop float.service")
	c.eventually("the address goes without clusterd", soon, func() (string, bool) {
		return c.must(last, "ip", "address"), c.withAddress(floating4, last)+c.withAddress(floating6, last) == ""
	})
}

// giveIPv6 adds a network to running machines, and waits until the cluster knows of it.
func (c *cluster) giveIPv6(machines ...string) {
	c.Helper()
	c.beside("ip address replace fd77::1/64 dev lab0 nodad")
	for _, m := range machines {
		c.must(m, "ip", "address", "replace", "fd77::1"+m[1:]+"/64", "dev", "eth0", "nodad")
	}
	c.awaitNetworkOf("fd77::999/64")
}

// awaitNetworkOf waits until all machines can have a floating address.
func (c *cluster) awaitNetworkOf(address string) {
	c.Helper()
	probe := c.file("probe.service", sleeper("[X-Cluster]\nAddress="+address+"\n"))
	c.eventually("the machines report their new network", soon, func() (string, bool) {
		r := c.try("explain", "--all", probe)
		return r.String(), r.code == 0 && !strings.Contains(r.stdout, "is on no network")
	})
}

// withAddress names those of the machines that have an address.
func (c *cluster) withAddress(ip string, machines ...string) string {
	c.Helper()
	return strings.Join(slices.DeleteFunc(slices.Clone(machines), func(m string) bool {
		return c.must(m, "ip", "-oneline", "address", "show", "to", ip) == ""
	}), " ")
}

// hostnameAt asks a web server for its /etc/hostname; empty: no answer.
func (c *cluster) hostnameAt(ip, port string, within time.Duration) string {
	ctx, cancel := context.WithTimeout(c.Context(), within)
	defer cancel()
	conn, err := c.lab.Dial(ctx, net.JoinHostPort(ip, port))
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

// floatsAwayFrom waits until one other machine alone has all addresses and answers at them.
func (c *cluster) floatsAwayFrom(old string) (now string) {
	c.Helper()
	c.eventually("one machine other than "+old+" answers at all addresses", time.Minute, func() (string, bool) {
		now = c.hostnameAt(floating4, "8053", time.Second)
		if now == "" || now == old || c.hostnameAt(floating6, "8053", time.Second) != now ||
			c.hostnameAt(fenced4, "8054", time.Second) == "" || c.hostnameAt(fenced6, "8054", time.Second) == "" {
			return "IPv4 answers from " + now + "\n" + c.try("list-units").String(), false
		}
		for _, ip := range []string{floating4, floating6, fenced4, fenced6} {
			if has := c.withAddress(ip, c.running()...); has != now {
				return ip + " is on " + has, false
			}
		}
		return "", true
	})
	return now
}

// staysWithItsUnit does to a machine what must not move or lose an address.
func (c *cluster) staysWithItsUnit(m string) {
	c.Helper()
	const holder = "nsrun-address@" + floating4 + "-24.service"
	before := c.identity(m, holder)
	c.must(m, "sh", "-c", "systemctl restart clusterd && systemctl kill --signal=KILL float.service && ip address del "+floating4+"/32 dev eth0 && ip address del "+floating6+"/128 dev eth0")
	if now := c.floatsAwayFrom(""); now != m || c.identity(m, holder) != before {
		c.Errorf("the address was held on %s by %s, and now on %s by %s", m, before, now, c.identity(now, holder))
	}
	for to, own := range map[string]string{"10.77.0.152": "10.77.0.1", "fd77::152": "fd77::1"} {
		if route := c.must(m, "ip", "route", "get", to); !strings.Contains(route, "src "+own+m[1:]+" ") {
			c.Errorf("connections of %s don't come from its own address: %s", m, route)
		}
	}
	c.must(m, "systemctl", "kill", "--signal=KILL", holder)
	c.eventually("a new primary", soon, func() (string, bool) {
		return "", c.identity(m, holder) != before && c.show(m, holder, "ActiveState")["ActiveState"] == "active"
	})
	c.floatsAwayFrom("")
}

// correctsItsNeighbours lets the neighbour remember the wrong machine, as after a partition. It
// sends nothing, so only an announcement can correct it.
func (c *cluster) correctsItsNeighbours(right, wrong string) {
	c.Helper()
	hardware := func(m string) string { return c.must(m, "cat", "/sys/class/net/eth0/address") }
	for _, ip := range []string{floating4, floating6} {
		c.beside("ip neighbour replace " + ip + " dev lab0 nud stale lladdr " + hardware(wrong))
	}
	c.eventually("the neighbour knows "+right, soon, func() (string, bool) {
		seen := c.beside("ip neighbour show " + floating4 + "; ip neighbour show " + floating6)
		return seen, strings.Count(seen, hardware(right)) == 2
	})
}
