package images

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/netprobe"
	"github.com/clusterd/clusterd/functional/harness/website"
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
		"ports.container": website.Site(version,
			"PublishPort=9001:8080\nPublishPort=9002:8080\nPublishPort=0.0.0.0:9003:8080\n"+
				"PublishPort=127.0.0.1:9004:8080\n"+everywhere),
		"published.container":   website.Site(version, "PublishPort=9005:8080\n"+guarded("published", "8080")),
		"unpublished.container": website.Site(version, guarded("unpublished", "8080")),
		"plain.service":         "[Service]\nExecStart=/var/lib/site " + version + " 9006\n" + guarded("plain", "9006"),
		"local.service": "[Service]\nExecStart=/var/lib/site " + version + " 127.0.0.1:9007\n" +
			guarded("local", "127.0.0.1:9007"),
		"moving.container": website.Site(version, website.Routed("moving.example.org")+"Prefer=hostname=m3\n"),
	}
}

// TestScan calls all ports of a machine with each firewall, and of one without, while an application
// goes through its life.
func TestScan(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "scan", Machines: len(scannedProfiles), Profiles: scannedProfiles})
	_, err := c.Lab.Add(c.Context(), lab.Kind{})
	c.Check(err)
	c.AwaitAlive()
	c.Install("site")
	for i, profile := range scannedProfiles {
		netprobe.Admit(c, fmt.Sprint("m", i+1), profile, "9002", "9005", "9006")
	}
	c.Ctl("ingress", "enable", "--machines", "m1")
	c.Ctl("secret", "set", "staff", c.File("staff", "ann"+website.OfficeHash))
	v := website.Visit(c, "10.77.0.11", false)

	c.Ctl("apply", "--yes", "--set", "shop", c.DirWith(scannedApplication("one")))
	findsOnlyOpenPorts(v, "the deployment", "one")

	c.Ctl("apply", "--yes", "--set", "shop", c.DirWith(scannedApplication("two")))
	c.Ctl("rollback", "--set", "shop")
	findsOnlyOpenPorts(v, "a rollback", "one")

	c.CutPower("m3")
	c.Eventually("the unit leaves m3", cluster.Failover, func() (string, bool) {
		now := c.Ctl("list-units", "moving.service")
		return now, strings.Contains(now, "running") && !strings.Contains(now, cluster.LabAddress("m3"))
	})
	findsOnlyOpenPorts(v, "a failover", "one")

	c.PowerOn("m3")
	for _, m := range []string{"m1", "m2", "m4", "m5"} {
		c.RebootAndWait(m)
	}
	findsOnlyOpenPorts(v, "reboots", "one")
}

// findsOnlyOpenPorts waits for the ports that are to be open. Any other fails at once.
func findsOnlyOpenPorts(v website.Visitor, after, version string) {
	v.Helper()
	all := []int{withoutAddress, allowedByHand, forEverybody}
	strangers := map[string][]int{}
	neighbours := map[string][]int{}
	for _, m := range v.Running() {
		neighbours[m] = all
		strangers[m] = all
		if m <= "m3" { // it has a firewall for incoming connections
			strangers[m] = []int{allowedByHand, forEverybody}
		}
	}
	netprobe.ComesToFind(v.Cluster, "the outside, after "+after, netprobe.FromOutside(v.Cluster), strangers)
	v.Gets("https://moving.example.org/", version)
	for _, name := range guardedSites {
		v.Gets("https://ann:password@"+name+".example.org/", version)
		v.MeetsStatus("https://"+name+".example.org/", http.StatusUnauthorized)
	}
	for _, m := range v.Running() {
		from := netprobe.FromContainer(v.Cluster, m)
		netprobe.ComesToFind(v.Cluster, "a container on "+m+", after "+after, from, neighbours)
		if open := from(netprobe.OnSharedBridge(v.Cluster, m, "published", "unpublished")); open != "" {
			v.Errorf("after %s, a container on %s reaches a guarded one at %s", after, m, open)
		}
	}
	netprobe.ComesToFind(v.Cluster, "the outside, once all run after "+after, netprobe.FromOutside(v.Cluster), strangers)
}
