package ingress

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

const (
	fenced4         = "10.77.0.154"
	fenced6         = "fd77::154"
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
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "float", Config: cluster.QuickLeases}))
	c.Allow("8053:8054/tcp")
	website.GiveIPv6(c, "m1", "m2", "m3")
	c.Ctl("start", c.File("float.service", website.FloatingService), c.File("strict.container", fencedContainer))
	first := floatsAwayFrom(c, "")
	staysWithItsUnit(c, first)

	c.Ctl("machine", "drain", first)
	if has := website.WithAddress(c, website.Floating4, first) +
		website.WithAddress(c, website.Floating6, first); has != "" {
		t.Errorf("the drained %s still has an address", first)
	}
	second := floatsAwayFrom(c, first)
	c.Ctl("machine", "restore", first)

	if err := c.Lab.Partition(second); err != nil {
		t.Fatal(err)
	}
	others := slices.DeleteFunc([]string{"m1", "m2", "m3"}, func(m string) bool { return m == second })
	c.Eventually("the other side has the fenced address", time.Minute, func() (string, bool) { return "", website.WithAddress(c, fenced4, others...) != "" })
	if website.WithAddress(c, fenced4, second) != "" || website.WithAddress(c, website.Floating4, second) != second {
		t.Errorf("%s is cut off, and must keep only the address without fencing:\n%s", second, c.Must(second, "ip", "address"))
	}
	if err := c.Lab.Heal(); err != nil {
		t.Fatal(err)
	}
	third := floatsAwayFrom(c, second)
	correctsItsNeighbours(c, third, second)

	if err := c.Lab.Kill(third); err != nil {
		t.Fatal(err)
	}
	last := floatsAwayFrom(c, third)
	c.Must(last, "sh", "-c", "systemctl stop clusterd && systemctl stop float.service")
	c.Eventually("the address goes without clusterd", cluster.Soon, func() (string, bool) {
		return c.Must(last, "ip", "address"), website.WithAddress(c, website.Floating4, last)+website.WithAddress(c,
			website.Floating6, last) == ""
	})
}

// floatsAwayFrom waits until one other machine alone has all addresses and answers at them.
func floatsAwayFrom(c *cluster.Cluster, old string) (now string) {
	c.Helper()
	c.Eventually("one machine other than "+old+" answers at all addresses", time.Minute, func() (string, bool) {
		now = website.HostnameAt(c, website.Floating4, "8053", time.Second)
		isIncomplete := now == "" || now == old || website.HostnameAt(c, website.Floating6, "8053", time.Second) != now ||
			website.HostnameAt(c, fenced4, "8054", time.Second) == "" ||
			website.HostnameAt(c, fenced6, "8054", time.Second) == ""
		if isIncomplete {
			return "IPv4 answers from " + now + "\n" + c.Try("list-units").String(), false
		}
		for _, ip := range []string{website.Floating4, website.Floating6, fenced4, fenced6} {
			if has := website.WithAddress(c, ip, c.Running()...); has != now {
				return ip + " is on " + has, false
			}
		}
		return "", true
	})
	return now
}

// staysWithItsUnit does to a machine what must not move or lose an address.
func staysWithItsUnit(c *cluster.Cluster, m string) {
	c.Helper()
	const holder = "nsrun-address@" + website.Floating4 + "-24.service"
	before := c.Identity(m, holder)
	c.Must(m, "sh", "-c", "systemctl restart clusterd && systemctl kill --signal=KILL float.service && ip address del "+website.Floating4+"/32 dev eth0 && ip address del "+website.Floating6+"/128 dev eth0")
	if now := floatsAwayFrom(c, ""); now != m || c.Identity(m, holder) != before {
		c.Errorf("the address was held on %s by %s, and now on %s by %s", m, before, now, c.Identity(now, holder))
	}
	for to, own := range map[string]string{"10.77.0.152": "10.77.0.1", "fd77::152": "fd77::1"} {
		if route := c.Must(m, "ip", "route", "get", to); !strings.Contains(route, "src "+own+m[1:]+" ") {
			c.Errorf("connections of %s don't come from its own address: %s", m, route)
		}
	}
	c.Must(m, "systemctl", "kill", "--signal=KILL", holder)
	c.Eventually("a new primary", cluster.Soon, func() (string, bool) {
		return "", c.Identity(m, holder) != before && c.Show(m, holder, "ActiveState")["ActiveState"] == "active"
	})
	floatsAwayFrom(c, "")
}

// correctsItsNeighbours lets the neighbour remember the wrong machine, as after a partition. It
// sends nothing, so only an announcement can correct it.
func correctsItsNeighbours(c *cluster.Cluster, right, wrong string) {
	c.Helper()
	hardware := func(m string) string { return c.Must(m, "cat", "/sys/class/net/eth0/address") }
	for _, ip := range []string{website.Floating4, website.Floating6} {
		c.Beside("ip neighbour replace " + ip + " dev lab0 nud stale lladdr " + hardware(wrong))
	}
	c.Eventually("the neighbour knows "+right, cluster.Soon, func() (string, bool) {
		seen := c.Beside("ip neighbour show " + website.Floating4 + "; ip neighbour show " + website.Floating6)
		return seen, strings.Count(seen, hardware(right)) == 2
	})
}
