package functional

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/pebble"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestAdviceOnRealMachines has the cases of cmd/clusterctl/testdata/advice that need a journal, a
// proxy, a receiver or an image.
func TestAdviceOnRealMachines(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "advice", Machines: 2, Config: quickLeases})).with("", "m1")
	in := c.newInbox()
	in.setDown("monitor")
	c.ctl("notify", "add", "--heartbeat", "monitor", in.url+"monitor")
	c.adviceForUnits()
	c.adviceShows("gets no notifications", "clusterctl notify test monitor", "HTTP status 503")
	c.ctl("notify", "rm", "monitor")

	c.ctl("image", "push", c.archiveWith("myapp:1", "one"))
	c.cutPower("m2")
	c.adviceShows("has 1 of 2 copies", "clusterctl image list", "myapp:1 on m2: it is")
	c.adviceEnds("m2 dead", "clusterctl machine remove m2")
	c.adviceForTheIngress()
}

func (c *cluster) adviceForUnits() {
	const fails = "[Service]\nExecStart=/bin/sh -c 'echo no disk for %p; exit 3'\n"
	c.ctl("start", "--no-block", c.file("once.service", fails), c.file("job.service", fails+"Type=oneshot\n"),
		c.file("loop.service", fails+"Restart=always\nRestartSec=1h\n"))
	for _, name := range []string{"once", "job", "loop"} {
		c.awaitAdvice(name+" ", "clusterctl journal "+name)
	}
	c.everywhere("journalctl", "--sync")
	c.adviceShows("once failed", "clusterctl journal once", "status=3")
	c.adviceShows("job ", "clusterctl journal job", "status=3")
	c.adviceShows("loop keeps restarting", "clusterctl journal loop", "status=3")
	c.ctl("destroy", "once", "job", "loop")
}

func (c *cluster) adviceForTheIngress() {
	const host = "wiki.example.org"
	acme := pebble.Start(c, pebble.Options{Bin: bin, Wrap: []string{"nsenter", "--net=" + c.lab.Netns()}, Address: "10.77.0.1", Ports: [3]int{14000, 8053, 8055},
		Target: "10.77.0.11", HTTPPort: 80, TLSPort: 443, Lifetime: 20 * time.Second})
	c.ctl("ingress", "enable", "--acme", acme.Directory, "--address", ingressAddress+"/24")
	c.ctl("start", c.file("wiki.service", sleeper(routed(host))))
	c.adviceEnds("the order did not finish", "clusterctl ingress enable --acme-root FILE; clusterctl ingress retry", "FILE", acme.RootFile)

	c.must("m1", "systemctl", "stop", "clusterd-ingress.socket", "clusterd-ingress.service")
	c.must("m1", "journalctl", "--sync")
	c.adviceShows("its proxy does not answer", "clusterctl shell m1 journalctl -u 'clusterd-ingress*'", "Stopped")
	c.adviceShows("no ingress machine has renewed it", "clusterctl ingress show", "its proxy does not answer; see clusterctl shell m1")
}
