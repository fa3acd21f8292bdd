package network

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

// firstSite is a project, without its name, that has a service on m1. secondSite adds one on m2.
const firstSite = `
services:
  one: {image: busybox, init: true, command: httpd -f -h /etc, x-cluster: {MachineID: m1}}
`

const secondSite = "  two: {image: busybox, init: true, command: sleep 100000, x-cluster: {MachineID: m2}}\n"

// TestRangesAvoidRoutes gives one server a provider's network. When a project runs, it gets a route
// to all of 10.0.0.0/8, and a VPN's two halves of the default route.
func TestRangesAvoidRoutes(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "routes", Machines: 2, Machine: lab.Kind{Routed: true}})
	apply := func(project string) cluster.Result {
		return c.Try("apply", "--yes", "--timeout=60s", c.File("compose.yaml", "name: "+project))
	}
	mustApply := func(project string) {
		t.Helper()
		if r := apply(project); r.Code != 0 {
			t.Fatal(r)
		}
	}
	addressOf := func(name string) string { return c.Must("m1", "clusterctl", "exec", name, "--", "hostname", "-i") }
	c.Script("m2", "ip address add 10.48.0.5/16 dev eth0; systemctl restart clusterd")
	c.AwaitAlive()
	mustApply("shop" + firstSite)
	before := addressOf("shop-one")
	if strings.HasPrefix(before, "10.48.") {
		t.Errorf("a container on m1 has the address %s, in the network of m2", before)
	}

	c.Script("m2", `read -r _ _ router _ < <(ip route show default)
		for to in 10.0.0.0/8 0.0.0.0/1 128.0.0.0/1; do ip route add $to via $router; done`)
	c.Eventually("the cluster knows the new route", cluster.Soon, func() (string, bool) {
		r := c.Try("network", "list")
		return r.String(), strings.Contains(r.Stderr, "10.0.0.0/8")
	})
	c.Must("m2", "nsrun", "run", "--rm", "busybox", "true")
	c.Must("m2", "nsrun", "network", "create", "named")
	spansMachines := func(project string) {
		t.Helper()
		c.Eventually(project+" spans both machines", cluster.Soon, func() (string, bool) {
			r := c.Try("exec", project+"-two", "--", "timeout", "5", "wget", "-qO-", "http://one/hosts")
			return r.String(), r.Code == 0
		})
		got, err := netip.ParseAddr(addressOf(project + "-two"))
		if err != nil || netip.MustParsePrefix("10.0.0.0/8").Contains(got) {
			t.Errorf("%s has the address %s, %v", project, got, err)
		}
	}
	c.Script("m1", `ip route add 10.0.0.0/8 $(ip route show default | cut -d' ' -f2-3)`)
	c.Eventually("the old network's range does not hide such a route", cluster.Soon, func() (string, bool) {
		seen, code := c.On("m1", "ip", "route", "get", "10.60.0.1")
		return seen, code == 0
	})
	mustApply("blog" + firstSite + secondSite)
	spansMachines("blog")

	refused := apply("shop" + firstSite + secondSite)
	if after := addressOf("shop-one"); after != before {
		t.Errorf("a running container had the address %s, and has %s", before, after)
	}
	if !strings.Contains(refused.String(), "clusterctl compose down") {
		t.Fatalf("no advice for a network that is older than the route: %v", refused)
	}
	c.Ctl("compose", "-f", c.File("compose.yaml", "name: shop"+firstSite+secondSite), "down")
	mustApply("shop" + firstSite + secondSite)
	spansMachines("shop")
}
