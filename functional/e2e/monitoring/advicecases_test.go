package monitoring

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/pebble"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestAdviceOnRealMachines has the cases of cmd/clusterctl/testdata/advice that need a journal, a
// proxy, a receiver or an image.
func TestAdviceOnRealMachines(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "advice", Machines: 2, Config: cluster.QuickLeases})).With("",
		"m1")
	in := diagnosis.NewInbox(c)
	setDown(in, "monitor")
	c.Ctl("notify", "add", "--heartbeat", "monitor", in.URL+"monitor")
	adviceForUnits(c)
	diagnosis.AdviceShows(c, "gets no notifications", "clusterctl notify test monitor", "HTTP status 503")
	c.Ctl("notify", "rm", "monitor")

	c.Ctl("image", "push", testimages.ArchiveWith(c, "myapp:1", "one"))
	c.CutPower("m2")
	diagnosis.AdviceShows(c, "has 1 of 2 copies", "clusterctl image list", "myapp:1 on m2: it is")
	diagnosis.AdviceEnds(c, "m2 dead", "clusterctl machine remove m2")
	adviceForTheIngress(c)
}

func adviceForUnits(c *cluster.Cluster) {
	const fails = "[Service]\nExecStart=/bin/sh -c 'echo no disk for %p; exit 3'\n"
	c.Ctl("start", "--no-block", c.File("once.service", fails), c.File("job.service", fails+"Type=oneshot\n"),
		c.File("loop.service", fails+"Restart=always\nRestartSec=1h\n"))
	for _, name := range []string{"once", "job", "loop"} {
		diagnosis.AwaitAdvice(c, name+" ", "clusterctl journal "+name)
	}
	c.Everywhere("journalctl", "--sync")
	diagnosis.AdviceShows(c, "once failed", "clusterctl journal once", "status=3")
	diagnosis.AdviceShows(c, "job ", "clusterctl journal job", "status=3")
	diagnosis.AdviceShows(c, "loop keeps restarting", "clusterctl journal loop", "status=3")
	c.Ctl("destroy", "once", "job", "loop")
}

func adviceForTheIngress(c *cluster.Cluster) {
	const host = "wiki.example.org"
	acme := pebble.Start(c, pebble.Options{Bin: cluster.Bin, Wrap: []string{"nsenter", "--net=" + c.Lab.Netns()},
		Address: "10.77.0.1", Ports: [3]int{14000, 8053, 8055},
		Target: "10.77.0.11", HTTPPort: 80, TLSPort: 443, Lifetime: 20 * time.Second})
	c.Ctl("ingress", "enable", "--acme", acme.Directory, "--address", website.IngressAddress+"/24")
	c.Ctl("start", c.File("wiki.service", cluster.Sleeper(website.Routed(host))))
	diagnosis.AdviceEnds(c, "the order did not finish", "clusterctl ingress enable --acme-root FILE; clusterctl ingress retry", "FILE", acme.RootFile)

	c.Must("m1", "systemctl", "stop", "clusterd-ingress.socket", "clusterd-ingress.service")
	c.Must("m1", "journalctl", "--sync")
	diagnosis.AdviceShows(c, "its proxy does not answer", "clusterctl shell m1 journalctl -u 'clusterd-ingress*'", "Stopped")
	diagnosis.AdviceShows(c, "no ingress machine has renewed it", "clusterctl ingress show", "its proxy does not answer; see clusterctl shell m1")
}
