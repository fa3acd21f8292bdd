package upgrades

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/netprobe"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestUpgradeClosesNoPort has a port that the last release opens past the firewall. Only its owner's
// consent closes it.
func TestUpgradeClosesNoPort(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "olderports", Machines: 2,
		Bin: packaging.BuiltRelease(t, packaging.LastRelease)}))
	web := func(port, more string) string {
		const container = "[Container]\nImage=busybox\nRunInit=yes\nExec=httpd -f -h /etc\nPublishPort="
		return c.File("web.container", container+port+"\n"+more+cluster.Pinned("m2"))
	}
	open := map[string][]int{"m2": {8080}}
	c.With(packaging.LastRelease, "m1").Ctl("start", web("8080:80", ""))
	netprobe.ComesToFind(c, "the outside", netprobe.FromOutside(c), open)

	c.KeepsUnits("the upgrade and the same file", c.Active("web"), func() {
		packaging.Upgrade(c, "m1")
		packaging.Upgrade(c, "m2")
		c.Ctl("start", "--replace", web("8080:80", ""))
	})
	diagnosis.ComesToHaveProblem(c, "8080/tcp, which is open past the firewall")
	c.Ctl("restart", "web")
	c.RebootAndWait("m2")
	netprobe.ComesToFind(c, "the outside, after the upgrade", netprobe.FromOutside(c), open)

	const edit = "Environment=A=1\n"
	c.Refused(5, []string{"closes 8080/tcp", "--unprotect=web"}, "start", "--replace", web("8080:80", edit))
	c.Ctl("start", "--replace", "--unprotect=web", web("8080:80", edit))
	netprobe.ComesToFind(c, "a container", netprobe.FromContainer(c, "m1"), open)
	netprobe.ComesToFind(c, "the outside, after consent", netprobe.FromOutside(c), nil)
	if status := c.Try("status").String(); strings.Contains(status, "open past") {
		t.Errorf("the port is closed, but status says:\n%s", status)
	}

	c.Ctl("start", "--replace", web("[::]:8080:80", edit))
	netprobe.ComesToFind(c, "the outside, with an address", netprobe.FromOutside(c), open)
}
