package access

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/pebble"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

// m2 is first an ordinary machine, and then returns as a worker.
func TestWorkerInARestore(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "workerback", Machines: 2}).With("", "m1")

	// Pebble, under a URL that counts as a public authority's.
	server := pebble.Start(t, pebble.Options{Bin: cluster.Bin, Wrap: []string{"nsenter", "--net=" + c.Lab.Netns()},
		Address: "10.77.0.1", Ports: [3]int{14000, 8053, 8055},
		Target: "10.77.0.12", HTTPPort: 80, TLSPort: 443})
	c.Ctl("ingress", "enable", "--machines", "m2", "--acme", server.Directory+"?api.letsencrypt.org", "--acme-root",
		server.RootFile)
	c.Ctl("start", c.File("wiki.service", cluster.Sleeper(website.Routed("wiki.internal")+"\n"+
		"MachineMetadata=hostname=m1\n")))
	servesPrivateName := func() (string, bool) {
		leaf := website.Served(c, "10.77.0.12", "wiki.internal")
		return fmt.Sprint("it has a certificate: ", leaf != nil), leaf != nil && strings.Contains(leaf.Issuer.CommonName, "clusterd")
	}
	c.Eventually("the proxy serves a private name", cluster.Soon, servesPrivateName)
	c.Ctl("ingress", "enable", "--machines=")

	c.Ctl("machine", "remove", "m2", "--force")
	c.Eventually("m2 has dropped the keys of sites", cluster.Soon, func() (string, bool) {
		out, code := c.On("m2", "ls", "/var/lib/clusterd-ingress/certificates")
		return out, code != 0
	})
	c.Must("m1", "sh", "-c", "cd /root && systemd-id128 new >phrase && clusterctl backup --passphrase-file phrase saved")
	rejoinAsWorker(c)

	// The backup does not know the worker.
	c.Must("m1", "sh", "-ec", "cd /root; systemctl stop clusterd; rm -r /var/lib/clusterd; clusterd restore --yes --passphrase-file phrase saved; systemctl start clusterd")
	isWorker(c, "w2")
	c.Ctl("start", c.File("task.service", cluster.Sleeper("[X-Cluster]\nMachineMetadata=hostname=w2\n")))
	c.Ctl("ingress", "enable", "--machines", "m1,w2")
	c.Eventually("the worker serves once it is named", cluster.Soon, servesPrivateName)
	if server.Accounts() > 0 {
		t.Error("the ACME server was contacted")
	}
}
