package network

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/netprobe"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestConnectionsEndCleanly has a control machine, m1, and a worker, m2.
func TestConnectionsEndCleanly(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "connections", Machines: 2}))
	c.InstallCaller()
	c.Ctl("start", c.File("shop.network", netprobe.OverlayNetwork),
		c.File("client.container", netprobe.Member("shop.network", "/caller serve %N", cluster.Pinned("m1"))))
	t.Run("a stop delivers what was written", func(t *testing.T) { stopDeliversData(netprobe.Overlay{Cluster: cluster.New(t, c.Lab)}) })
	t.Run("a false death resets both ends", func(t *testing.T) { falseDeathResetsBothEnds(netprobe.Overlay{Cluster: cluster.New(t, c.Lab)}) })
}

// stopDeliversData stops the only member on m2, so that the machine leaves the network, too.
func stopDeliversData(o netprobe.Overlay) {
	o.Ctl("start", o.File("export.container", netprobe.Member("shop.network", "/caller give 200", "StopTimeout=120\n"+cluster.Pinned("m2"))))
	o.Eventually("a download works", 2*cluster.Soon, func() (string, bool) {
		seen, _ := o.On("m1", cluster.InContainer("client", "/caller", "take", "export", "/")...)
		return seen, seen == "taken: 204800 EOF"
	})
	given := func() int { return strings.Count(o.Journal("m2", "export.service"), "given") }
	o.Says("m2", "export.service", "given")
	before := given()
	o.Background("take", "take", "export", "/tmp/hurry")
	o.Eventually("the answer is written", cluster.Soon, func() (string, bool) { return "", given() > before })
	o.Ctl("destroy", "--no-block", "export")
	o.Eventually("the program has ended, and its stop has seen the rest", cluster.Soon, func() (string, bool) {
		seen := o.Journal("m2", "export.service")
		return seen, strings.Contains(seen, "still being sent") || strings.Contains(o.Journal("m1", "take"), "taken:")
	})
	o.Must("m1", cluster.InContainer("client", "touch", "/tmp/hurry")...)
	o.Says("m1", "take", "taken:")
	if seen := o.Journal("m1", "take"); !strings.Contains(seen, "taken: 204800 EOF") {
		o.Errorf("the download is incomplete:\n%s", seen)
	}
}

// falseDeathResetsBothEnds stalls only clusterd: the containers and the tunnel of m2 go on.
func falseDeathResetsBothEnds(o netprobe.Overlay) {
	o.Ctl("start", o.File("waiter.container", netprobe.Member("shop.network", "sleep infinity", cluster.Pinned("m2"))))
	o.Eventually("m2 reaches m1", 2*cluster.Soon, func() (string, bool) {
		seen, code := o.On("m2", cluster.InContainer("waiter", "/caller", "tcp", "client")...)
		return seen, code == 0
	})
	o.Must("m2", append([]string{"systemd-run", "--unit=hold"},
		cluster.InContainer("waiter", "/caller", "hold", "client")...)...)
	o.Says("m2", "hold", "client 10.")
	resets := func() int { return strings.Count(o.Journal("m1", "clusterd-overlay"), "resetting connections") }
	before := resets()
	o.Must("m2", "systemctl", "kill", "--kill-who=main", "--signal=STOP", "clusterd")
	o.Eventually("m1 resets its end", 3*cluster.Soon, func() (string, bool) { return o.Try("list-machines").String(), resets() > before })
	o.Must("m2", "systemctl", "kill", "--kill-who=main", "--signal=CONT", "clusterd")
	o.Says("m2", "hold", "connection reset")
}

// TestAddressLeavesWhatIsDead has the address of the ingress on a second link of each machine.
func TestAddressLeavesWhatIsDead(t *testing.T) {
	cluster.TakeTurn(t)
	const address = "192.0.2.10"
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "dead-link", Machines: 2}))
	for _, m := range c.Running() {
		c.Script(m, "ip link add front up type veth peer name cable; ip link set cable up; ip address add 192.0.2."+m[1:]+"/24 dev front")
	}
	website.AwaitNetworkOf(c, address+"/24")
	c.Ctl("ingress", "enable", "--address", address+"/24")
	isOn := func(c *cluster.Cluster, want string) {
		c.Helper()
		c.Eventually("only "+want+" has the address", 2*cluster.Soon, func() (string, bool) {
			return c.Try("status").String(), website.WithAddress(c, address, "m1", "m2") == want
		})
	}
	t.Run("a link and a proxy", func(t *testing.T) {
		c := cluster.New(t, c.Lab)
		website.Storefront{Cluster: c}.MoveAddressTo("m1")
		c.Must("m1", "ip", "link", "set", "cable", "down")
		isOn(c, "m2")
		c.Must("m2", "systemctl", "kill", "--signal=STOP", "clusterd-ingress.service")
		defer c.Must("m2", "systemctl", "kill", "--signal=CONT", "clusterd-ingress.service")
		c.Eventually("status says why the address stays with a dead proxy", 2*cluster.Soon, func() (string, bool) {
			seen := c.Try("status").String()
			return seen, strings.Contains(seen, "has no carrier")
		})
		isOn(c, "m2")
		c.Must("m1", "ip", "link", "set", "cable", "up")
		isOn(c, "m1")
	})
	t.Run("a shutdown", func(t *testing.T) {
		c := cluster.New(t, c.Lab)
		c.Ctl("start", c.File("slow.service", "[Service]\nExecStart=/bin/sleep infinity\nExecStop=/bin/sleep 300\nTimeoutStopSec=300\n"+
			"[X-Cluster]\nPrefer=hostname=m2\nAddress="+website.Floating4+"/24\n"))
		if has := website.WithAddress(c, website.Floating4, "m1", "m2"); has != "m2" {
			t.Fatalf("the address is on %q", has)
		}
		c.Must("m2", "systemctl", "poweroff", "--no-block")
		c.Eventually("m1 has the address", 2*cluster.Soon, func() (string, bool) {
			return "", website.WithAddress(c, website.Floating4, "m1") != ""
		})
		if website.WithAddress(c, website.Floating4, "m2") != "" {
			t.Error("both machines have the address")
		}
	})
}
