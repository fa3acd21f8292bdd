package functional

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestConnectionsEndCleanly has a control machine, m1, and a worker, m2.
func TestConnectionsEndCleanly(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "connections", Machines: 2}))
	c.installCaller()
	c.ctl("start", c.file("shop.network", overlayNetwork), c.file("client.container", member("shop.network", "/caller serve %N", pinned("m1"))))
	t.Run("a stop delivers what was written", func(t *testing.T) { overlay{cluster: newCluster(t, c.lab)}.stopDeliversData() })
	t.Run("a false death resets both ends", func(t *testing.T) { overlay{cluster: newCluster(t, c.lab)}.falseDeathResetsBothEnds() })
}

// stopDeliversData stops the only member on m2, so that the machine leaves the network, too.
func (o overlay) stopDeliversData() {
	o.ctl("start", o.file("export.container", member("shop.network", "/caller give 200", "StopTimeout=120\n"+pinned("m2"))))
	o.eventually("a download works", 2*soon, func() (string, bool) {
		seen, _ := o.on("m1", inContainer("client", "/caller", "take", "export", "/")...)
		return seen, seen == "taken: 204800 EOF"
	})
	given := func() int { return strings.Count(o.journal("m2", "export.service"), "given") }
	o.says("m2", "export.service", "given")
	before := given()
	o.background("take", "take", "export", "/tmp/hurry")
	o.eventually("the answer is written", soon, func() (string, bool) { return "", given() > before })
	o.ctl("destroy", "--no-block", "export")
	o.eventually("the program has ended, and its stop has seen the rest", soon, func() (string, bool) {
		seen := o.journal("m2", "export.service")
		return seen, strings.Contains(seen, "still being sent") || strings.Contains(o.journal("m1", "take"), "taken:")
	})
	o.must("m1", inContainer("client", "touch", "/tmp/hurry")...)
	o.says("m1", "take", "taken:")
	if seen := o.journal("m1", "take"); !strings.Contains(seen, "taken: 204800 EOF") {
		o.Errorf("the download is incomplete:\n%s", seen)
	}
}

// falseDeathResetsBothEnds stalls only clusterd: the containers and the tunnel of m2 go on.
func (o overlay) falseDeathResetsBothEnds() {
	o.ctl("start", o.file("waiter.container", member("shop.network", "sleep infinity", pinned("m2"))))
	o.eventually("m2 reaches m1", 2*soon, func() (string, bool) {
		seen, code := o.on("m2", inContainer("waiter", "/caller", "tcp", "client")...)
		return seen, code == 0
	})
	o.must("m2", append([]string{"systemd-run", "--unit=hold"}, inContainer("waiter", "/caller", "hold", "client")...)...)
	o.says("m2", "hold", "client 10.")
	resets := func() int { return strings.Count(o.journal("m1", "clusterd-overlay"), "resetting connections") }
	before := resets()
	o.must("m2", "systemctl", "kill", "--kill-who=main", "--signal=STOP", "clusterd")
	o.eventually("m1 resets its end", 3*soon, func() (string, bool) { return o.try("list-machines").String(), resets() > before })
	o.must("m2", "systemctl", "kill", "--kill-who=main", "--signal=CONT", "clusterd")
	o.says("m2", "hold", "connection reset")
}

// TestAddressLeavesWhatIsDead has the address of the ingress on a second link of each machine.
func TestAddressLeavesWhatIsDead(t *testing.T) {
	takeTurn(t)
	const address = "192.0.2.10"
	c := ownCluster(t, servers(lab.Options{Name: "dead-link", Machines: 2}))
	for _, m := range c.running() {
		c.script(m, "ip link add front up type veth peer name cable; ip link set cable up; ip address add 192.0.2."+m[1:]+"/24 dev front")
	}
	c.awaitNetworkOf(address + "/24")
	c.ctl("ingress", "enable", "--address", address+"/24")
	isOn := func(c *cluster, want string) {
		c.Helper()
		c.eventually("only "+want+" has the address", 2*soon, func() (string, bool) {
			return c.try("status").String(), c.withAddress(address, "m1", "m2") == want
		})
	}
	t.Run("a link and a proxy", func(t *testing.T) {
		c := newCluster(t, c.lab)
		storefront{cluster: c}.moveAddressTo("m1")
		c.must("m1", "ip", "link", "set", "cable", "down")
		isOn(c, "m2")
		c.must("m2", "systemctl", "kill", "--signal=STOP", "clusterd-ingress.service")
		defer c.must("m2", "systemctl", "kill", "--signal=CONT", "clusterd-ingress.service")
		c.eventually("status says why the address stays with a dead proxy", 2*soon, func() (string, bool) {
			seen := c.try("status").String()
			return seen, strings.Contains(seen, "has no carrier")
		})
		isOn(c, "m2")
		c.must("m1", "ip", "link", "set", "cable", "up")
		isOn(c, "m1")
	})
	t.Run("a shutdown", func(t *testing.T) {
		c := newCluster(t, c.lab)
		c.ctl("start", c.file("slow.service", "[Service]\nExecStart=/bin/sleep infinity\nExecStop=/bin/sleep 300\nTimeoutStopSec=300\n"+
			"[X-Cluster]\nPrefer=hostname=m2\nAddress="+floating4+"/24\n"))
		if has := c.withAddress(floating4, "m1", "m2"); has != "m2" {
			t.Fatalf("the address is on %q", has)
		}
		c.must("m2", "systemctl", "poweroff", "--no-block")
		c.eventually("m1 has the address", 2*soon, func() (string, bool) { return "", c.withAddress(floating4, "m1") != "" })
		if c.withAddress(floating4, "m2") != "" {
			t.Error("both machines have the address")
		}
	})
}
