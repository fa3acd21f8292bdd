package ingress

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestAddressGoesWhereVisitorsAreServed has its site on m1, and the ingress on m2 and m3.
func TestAddressGoesWhereVisitorsAreServed(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "served", Config: cluster.QuickLeases}))
	c.Install("site")
	c.Allow("8080/tcp")
	c.Ctl("ingress", "enable", "--machines", "m2,m3", "--address", website.IngressAddress+"/24")
	c.Ctl("start", c.File("shop.service",
		"[Service]\nExecStart=/var/lib/site shop\n"+website.Routed("shop.example.org")+"MachineID=m1\n"))
	website.Storefront{Cluster: c}.MoveAddressTo("m2")
	v := website.Visit(c, website.IngressAddress, false)
	v.Client.Timeout = 3 * time.Second
	v.Gets(website.ShopURL, "shop")
	isServedFrom := func(machines string) {
		t.Helper()
		c.Eventually("the address is on "+machines, 90*time.Second, func() (string, bool) {
			has := website.WithAddress(c, website.IngressAddress, "m2", "m3")
			return has, has == machines
		})
		v.Gets(website.ShopURL, "shop")
	}
	drop := func(machine, match string) {
		c.Script(machine, "nft 'add table inet fault; add chain inet fault in { type filter hook input priority -10; }; "+
			"add rule inet fault in "+match+" drop'")
	}

	t.Log("a partition in which only visitors hear both holders")
	if err := c.Lab.Partition("m2"); err != nil {
		t.Fatal(err)
	}
	isServedFrom("m2 m3")
	tick := time.Tick(100 * time.Millisecond)
	for range 120 { // for more than two announcements
		<-tick
		if _, err := v.Request("GET", website.ShopURL); err != nil {
			t.Fatalf("the cut-off machine takes visitors: %v", err)
		}
	}

	t.Log("the holders hear each other")
	drop("m2", "ip saddr { 10.77.0.11, 10.77.0.13 }")
	if err := c.Lab.Heal(); err != nil {
		t.Fatal(err)
	}
	isServedFrom("m3")
	c.Script("m2", "nft delete table inet fault")

	t.Log("closed ports")
	drop("m3", "tcp dport { 80, 443 }")
	isServedFrom("m2")
}

func TestReplicatedUnitLeavesADeadLink(t *testing.T) {
	cluster.TakeTurn(t)
	const address = "192.0.2.10"
	l := storage.Ledger{Cluster: cluster.Boot(t, cluster.Servers(lab.Options{Name: "dead-cable", Machines: 2}))}
	for _, m := range l.Running() {
		l.Script(m, "ip link add front up type veth peer name cable; ip link set cable up")
		l.Script(m, "ip address add 192.0.2."+m[1:]+"/24 dev front")
	}
	website.AwaitNetworkOf(l.Cluster, address+"/24")
	l.Ctl("start", l.File("rows.volume", "[Volume]\nVolumeName=rows\n"),
		l.File("ledger.container", storage.LedgerUnit+"Copies=2\nMaxLoss=1min\nAddress="+address+"/24\n"))
	primary, standby := storage.InSync(l.Cluster, "rows")
	l.Write("first")
	l.Must(primary, "ip", "link", "set", "cable", "down")
	l.RunsWith(standby, "first")
	if has := website.WithAddress(l.Cluster, address, "m1", "m2"); has != standby {
		t.Errorf("the address is on %q, and the unit on %s", has, standby)
	}
}
