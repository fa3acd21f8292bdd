package functional

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestAddressGoesWhereVisitorsAreServed has its site on m1, and the ingress on m2 and m3.
func TestAddressGoesWhereVisitorsAreServed(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "served", Config: quickLeases}))
	c.install("site")
	c.allow("8080/tcp")
	c.ctl("ingress", "enable", "--machines", "m2,m3", "--address", ingressAddress+"/24")
	c.ctl("start", c.file("shop.service",
		"[Service]\nExecStart=/var/lib/site shop\n"+routed("shop.example.org")+"MachineID=m1\n"))
	storefront{cluster: c}.moveAddressTo("m2")
	v := c.visit(ingressAddress, false)
	v.client.Timeout = 3 * time.Second
	v.gets(shopURL, "shop")
	isServedFrom := func(machines string) {
		t.Helper()
		c.eventually("the address is on "+machines, 90*time.Second, func() (string, bool) {
			has := c.withAddress(ingressAddress, "m2", "m3")
			return has, has == machines
		})
		v.gets(shopURL, "shop")
	}
	drop := func(machine, match string) {
		c.script(machine, "nft 'add table inet fault; add chain inet fault in { type filter hook input priority -10; }; "+
			"add rule inet fault in "+match+" drop'")
	}

	t.Log("a partition in which only visitors hear both holders")
	if err := c.lab.Partition("m2"); err != nil {
		t.Fatal(err)
	}
	isServedFrom("m2 m3")
	tick := time.Tick(100 * time.Millisecond)
	for range 120 { // for more than two announcements
		<-tick
		if _, err := v.request("GET", shopURL); err != nil {
			t.Fatalf("the cut-off machine takes visitors: %v", err)
		}
	}

	t.Log("the holders hear each other")
	drop("m2", "ip saddr { 10.77.0.11, 10.77.0.13 }")
	if err := c.lab.Heal(); err != nil {
		t.Fatal(err)
	}
	isServedFrom("m3")
	c.script("m2", "nft delete table inet fault")

	t.Log("closed ports")
	drop("m3", "tcp dport { 80, 443 }")
	isServedFrom("m2")
}

func TestReplicatedUnitLeavesADeadLink(t *testing.T) {
	takeTurn(t)
	const address = "192.0.2.10"
	l := ledger{ownCluster(t, servers(lab.Options{Name: "dead-cable", Machines: 2}))}
	for _, m := range l.running() {
		l.script(m, "ip link add front up type veth peer name cable; ip link set cable up")
		l.script(m, "ip address add 192.0.2."+m[1:]+"/24 dev front")
	}
	l.awaitNetworkOf(address + "/24")
	l.ctl("start", l.file("rows.volume", "[Volume]\nVolumeName=rows\n"),
		l.file("ledger.container", ledgerUnit+"Copies=2\nMaxLoss=1min\nAddress="+address+"/24\n"))
	primary, standby := l.inSync("rows")
	l.write("first")
	l.must(primary, "ip", "link", "set", "cable", "down")
	l.runsWith(standby, "first")
	if has := l.withAddress(address, "m1", "m2"); has != standby {
		t.Errorf("the address is on %q, and the unit on %s", has, standby)
	}
}
