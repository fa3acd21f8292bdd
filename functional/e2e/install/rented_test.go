package install

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/demoshop"
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/functional/lab"
)

// rented makes the machines servers behind NAT.
func rented(o lab.Options) lab.Options {
	o.Machine.Routed = true
	return cluster.Servers(o)
}

// TestShopOnRentedServers runs the shop where machines have nothing in common but the internet.
func TestShopOnRentedServers(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, rented(lab.Options{Name: "rented"}))
	for i, m := range c.Running() { // a provider's network, where the shop's first choice of addresses lies
		c.Must(m, "ip", "address", "add", fmt.Sprintf("10.48.0.%d/16", 5+i), "dev", "eth0")
	}
	shop := workloads.OpenShopAt(c, cluster.PublicAddress("m3"), 1)
	startLargeAnswers(c)
	largeAnswersArrive(c)

	holder, standby := storage.InSync(c, demoshop.Volume)
	if holder == "m3" { // the customers know no other machine
		c.Ctl("volume", "move", demoshop.Volume, standby)
		holder, _ = storage.InSync(c, demoshop.Volume)
	}
	cut, err := shop.CutPower(t.Context(), holder)
	if err == nil {
		err = cut.CheckLoss()
	}
	if err != nil {
		t.Fatalf("%v\n%s\n%s", err, c.Try("status"), c.Try("events"))
	}
	t.Log(cut)
}

const largeBytes = 300_000

// startLargeAnswers starts a web server on m1, with a route through the tunnel and a published port.
func startLargeAnswers(c *cluster.Cluster) {
	c.Helper()
	c.Ctl("start", c.File("large.network", "[Network]\nDriver=overlay\n"), c.File("large.container", fmt.Sprintf(`[Container]
Image=busybox
RunInit=yes
Network=large.network
PublishPort=8081:80
Exec=sh -c 'mkdir /site; yes confidential | head -c %d >/site/index.html; exec httpd -f -h /site'
[X-Cluster]
MachineID=m1
Route=large.example.org
RoutePort=80
`, largeBytes)))
}

// largeAnswersArrive fetches that server's page in each way that depends on a machine's address.
func largeAnswersArrive(c *cluster.Cluster) {
	c.Helper()
	published := "http://" + c.MachineCalled("m1").Address + ":8081"
	for _, m := range c.Machines() {
		visitorGetsLarge(c, m.Address, "large.example.org")
		for _, call := range []string{published, "-k --resolve large.example.org:443:" + m.Address + " https://large.example.org"} {
			if got := c.Script(m.Hostname, "curl -sSf -m 30 "+call+" | wc -c"); strings.TrimSpace(got) != fmt.Sprint(largeBytes) {
				c.Errorf("%s calls %s, and gets %s bytes", m.Hostname, call, got)
			}
		}
	}
	if got := c.Ctl("exec", "large", "--", "timeout", "30", "wget", "-qO-", published); len(got) != largeBytes {
		c.Errorf("the container calls its own published port, and gets %d bytes", len(got))
	}
}

func visitorGetsLarge(c *cluster.Cluster, address, host string) {
	c.Helper()
	visitor := website.Visit(c, address, true)
	c.Eventually("a visitor gets all of "+host+" at "+address, 2*cluster.Soon, func() (string, bool) {
		answer, err := visitor.Client.Get("https://" + host)
		if err != nil {
			return err.Error(), false
		}
		defer answer.Body.Close()
		n, err := io.Copy(io.Discard, answer.Body)
		return fmt.Sprint(answer.Status, n, err), n == largeBytes
	})
}
