package functional

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestUpgradeClosesNoPort has a port that the last release opens past the firewall. Only its owner's
// consent closes it.
func TestUpgradeClosesNoPort(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "olderports", Machines: 2, Bin: builtRelease(t, lastRelease)}))
	web := func(port, more string) string {
		const container = "[Container]\nImage=busybox\nRunInit=yes\nExec=httpd -f -h /etc\nPublishPort="
		return c.file("web.container", container+port+"\n"+more+pinned("m2"))
	}
	open := map[string][]int{"m2": {8080}}
	c.with(lastRelease, "m1").ctl("start", web("8080:80", ""))
	c.comesToFind("the outside", c.fromOutside, open)

	c.keepsUnits("the upgrade and the same file", c.active("web"), func() {
		c.upgrade("m1")
		c.upgrade("m2")
		c.ctl("start", "--replace", web("8080:80", ""))
	})
	c.comesToHaveProblem("8080/tcp, which is open past the firewall")
	c.ctl("restart", "web")
	c.rebootAndWait("m2")
	c.comesToFind("the outside, after the upgrade", c.fromOutside, open)

	const edit = "Environment=A=1\n"
	c.refused(5, []string{"closes 8080/tcp", "--unprotect=web"}, "start", "--replace", web("8080:80", edit))
	c.ctl("start", "--replace", "--unprotect=web", web("8080:80", edit))
	c.comesToFind("a container", c.fromContainer("m1"), open)
	c.comesToFind("the outside, after consent", c.fromOutside, nil)
	if status := c.try("status").String(); strings.Contains(status, "open past") {
		t.Errorf("the port is closed, but status says:\n%s", status)
	}

	c.ctl("start", "--replace", web("[::]:8080:80", edit))
	c.comesToFind("the outside, with an address", c.fromOutside, open)
}
