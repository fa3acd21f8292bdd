package functional

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// The ports of the scanned application, on every machine.
const (
	withoutAddress = 9001 // the firewalls deny it
	allowedByHand  = 9002 // likewise, but the firewalls admit it
	forEverybody   = 9003
	// 9004 is on loopback. 9005 and 9006 are behind a password, and the firewalls admit them.
)

var (
	scannedProfiles = []lab.Profile{lab.UFW, lab.Nftables, lab.Firewalld, lab.Docker}
	guardedSites    = []string{"published", "plain", "unpublished", "local"}
)

func scannedApplication(version string) map[string]string {
	const everywhere = "[X-Cluster]\nGlobal=yes\nUpdateSettle=1\n"
	guarded := func(name, port string) string {
		return fmt.Sprintf("%sRoute=%s.example.org port=%s password=staff\n", everywhere, name, port)
	}
	return map[string]string{
		"ports.container": site(version, "PublishPort=9001:8080\nPublishPort=9002:8080\nPublishPort=0.0.0.0:9003:8080\n"+
			"PublishPort=127.0.0.1:9004:8080\n"+everywhere),
		"published.container":   site(version, "PublishPort=9005:8080\n"+guarded("published", "8080")),
		"unpublished.container": site(version, guarded("unpublished", "8080")),
		"plain.service":         "[Service]\nExecStart=/var/lib/site " + version + " 9006\n" + guarded("plain", "9006"),
		"local.service": "[Service]\nExecStart=/var/lib/site " + version + " 127.0.0.1:9007\n" +
			guarded("local", "127.0.0.1:9007"),
		"moving.container": site(version, routed("moving.example.org")+"Prefer=hostname=m3\n"),
	}
}

// TestScan calls all ports of a machine with each firewall, and of one without, while an application
// goes through its life.
func TestScan(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "scan", Machines: len(scannedProfiles), Profiles: scannedProfiles})
	_, err := c.lab.Add(c.Context(), lab.Kind{})
	c.check(err)
	c.awaitAlive()
	c.install("site")
	for i, profile := range scannedProfiles {
		c.admit(fmt.Sprint("m", i+1), profile, "9002", "9005", "9006")
	}
	c.ctl("ingress", "enable", "--machines", "m1")
	c.ctl("secret", "set", "staff", c.file("staff", "ann"+officeHash))
	v := c.visit("10.77.0.11", false)

	c.ctl("apply", "--yes", "--set", "shop", c.dir(scannedApplication("one")))
	v.findsOnlyOpenPorts("the deployment", "one")

	c.ctl("apply", "--yes", "--set", "shop", c.dir(scannedApplication("two")))
	c.ctl("rollback", "--set", "shop")
	v.findsOnlyOpenPorts("a rollback", "one")

	c.cutPower("m3")
	c.eventually("the unit leaves m3", failover, func() (string, bool) {
		now := c.ctl("list-units", "moving.service")
		return now, strings.Contains(now, "running") && !strings.Contains(now, labAddress("m3"))
	})
	v.findsOnlyOpenPorts("a failover", "one")

	c.powerOn("m3")
	for _, m := range []string{"m1", "m2", "m4", "m5"} {
		c.rebootAndWait(m)
	}
	v.findsOnlyOpenPorts("reboots", "one")
}

// findsOnlyOpenPorts waits for the ports that are to be open. Any other fails at once.
func (v visitor) findsOnlyOpenPorts(after, version string) {
	v.Helper()
	all := []int{withoutAddress, allowedByHand, forEverybody}
	strangers := map[string][]int{}
	neighbours := map[string][]int{}
	for _, m := range v.running() {
		neighbours[m] = all
		strangers[m] = all
		if m <= "m3" { // it has a firewall for incoming connections
			strangers[m] = []int{allowedByHand, forEverybody}
		}
	}
	v.comesToFind("the outside, after "+after, v.fromOutside, strangers)
	v.gets("https://moving.example.org/", version)
	for _, name := range guardedSites {
		v.gets("https://ann:password@"+name+".example.org/", version)
		v.meetsStatus("https://"+name+".example.org/", http.StatusUnauthorized)
	}
	for _, m := range v.running() {
		from := v.fromContainer(m)
		v.comesToFind("a container on "+m+", after "+after, from, neighbours)
		if open := from(v.onSharedBridge(m, "published", "unpublished")); open != "" {
			v.Errorf("after %s, a container on %s reaches a guarded one at %s", after, m, open)
		}
	}
	v.comesToFind("the outside, once all run after "+after, v.fromOutside, strangers)
}

func (c *cluster) comesToFind(what string, from scanner, want map[string][]int) {
	c.Helper()
	c.eventually(fmt.Sprint("from ", what, ", the ports ", want, " answer"), failover, func() (string, bool) {
		open := c.scan(from)
		for m, ports := range open {
			if slices.ContainsFunc(ports, func(port int) bool { return !slices.Contains(want[m], port) }) {
				c.Fatalf("from %s, %v answer on %s; want only %v", what, ports, m, want[m])
			}
		}
		return fmt.Sprint(open), maps.EqualFunc(open, want, slices.Equal)
	})
}

// onSharedBridge returns where the sites in some containers of a machine listen.
func (c *cluster) onSharedBridge(machine string, units ...string) (addresses []string) {
	const ownAddress = "ip -4 -o address show eth0 | awk -F'[ /]+' '{print $4}'"
	for _, name := range units {
		c.eventually(name+" runs on "+machine, failover, func() (string, bool) {
			out, code := c.on(machine, inContainer(name, "sh", "-c", "wget -qO/dev/null localhost:8080 && "+ownAddress)...)
			if code == 0 {
				addresses = append(addresses, strings.TrimSpace(out)+":8080")
			}
			return out, code == 0
		})
	}
	return addresses
}
