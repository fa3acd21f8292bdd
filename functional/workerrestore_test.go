package functional

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/pebble"
	"github.com/clusterd/clusterd/functional/lab"
)

// m2 is first an ordinary machine, and then returns as a worker.
func TestWorkerInARestore(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "workerback", Machines: 2}).with("", "m1")

	// Pebble, under a URL that counts as a public authority's.
	server := pebble.Start(t, pebble.Options{Bin: bin, Wrap: []string{"nsenter", "--net=" + c.lab.Netns()}, Address: "10.77.0.1", Ports: [3]int{14000, 8053, 8055},
		Target: "10.77.0.12", HTTPPort: 80, TLSPort: 443})
	c.ctl("ingress", "enable", "--machines", "m2", "--acme", server.Directory+"?api.letsencrypt.org", "--acme-root", server.RootFile)
	c.ctl("start", c.file("wiki.service", sleeper(routed("wiki.internal")+"\nMachineMetadata=hostname=m1\n")))
	servesPrivateName := func() (string, bool) {
		leaf := c.served("10.77.0.12", "wiki.internal")
		return fmt.Sprint("it has a certificate: ", leaf != nil), leaf != nil && strings.Contains(leaf.Issuer.CommonName, "clusterd")
	}
	c.eventually("the proxy serves a private name", soon, servesPrivateName)
	c.ctl("ingress", "enable", "--machines=")

	c.ctl("machine", "remove", "m2", "--force")
	c.eventually("m2 has dropped the keys of sites", soon, func() (string, bool) {
		out, code := c.on("m2", "ls", "/var/lib/clusterd-ingress/certificates")
		return out, code != 0
	})
	c.must("m1", "sh", "-c", "cd /root && systemd-id128 new >phrase && clusterctl backup --passphrase-file phrase saved")
	c.rejoinAsWorker()

	// The backup does not know the worker.
	c.must("m1", "sh", "-ec", "cd /root; systemctl stop clusterd; rm -r /var/lib/clusterd; clusterd restore --yes --passphrase-file phrase saved; systemctl start clusterd")
	c.isWorker("w2")
	c.ctl("start", c.file("task.service", sleeper("[X-Cluster]\nMachineMetadata=hostname=w2\n")))
	c.ctl("ingress", "enable", "--machines", "m1,w2")
	c.eventually("the worker serves once it is named", soon, servesPrivateName)
	if server.Accounts() > 0 {
		t.Error("the ACME server was contacted")
	}
}
