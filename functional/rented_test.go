package functional

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/demoshop"
	"github.com/clusterd/clusterd/functional/lab"
)

// rented makes the machines servers behind NAT.
func rented(o lab.Options) lab.Options {
	o.Machine.Routed = true
	return servers(o)
}

// publicAddress is the one that a machine has at first.
func publicAddress(machine string) string { return "10.77.0.1" + machine[1:] }

// TestShopOnRentedServers runs the shop where machines have nothing in common but the internet.
func TestShopOnRentedServers(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, rented(lab.Options{Name: "rented"}))
	for i, m := range c.running() { // a provider's network, where the shop's first choice of addresses lies
		c.must(m, "ip", "address", "add", fmt.Sprintf("10.48.0.%d/16", 5+i), "dev", "eth0")
	}
	shop := c.openShopAt(publicAddress("m3"), 1)
	c.startLargeAnswers()
	c.largeAnswersArrive()

	holder, standby := c.inSync(demoshop.Volume)
	if holder == "m3" { // the customers know no other machine
		c.ctl("volume", "move", demoshop.Volume, standby)
		holder, _ = c.inSync(demoshop.Volume)
	}
	cut, err := shop.CutPower(t.Context(), holder)
	if err == nil {
		err = cut.CheckLoss()
	}
	if err != nil {
		t.Fatalf("%v\n%s\n%s", err, c.try("status"), c.try("events"))
	}
	t.Log(cut)
}

const largeBytes = 300_000

// startLargeAnswers starts a web server on m1, with a route through the tunnel and a published port.
func (c *cluster) startLargeAnswers() {
	c.Helper()
	c.ctl("start", c.file("large.network", "[Network]\nDriver=overlay\n"), c.file("large.container", fmt.Sprintf(`[Container]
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
func (c *cluster) largeAnswersArrive() {
	c.Helper()
	published := "http://" + c.machineCalled("m1").Address + ":8081"
	for _, m := range c.machines() {
		c.visitorGetsLarge(m.Address, "large.example.org")
		for _, call := range []string{published, "-k --resolve large.example.org:443:" + m.Address + " https://large.example.org"} {
			if got := c.script(m.Hostname, "curl -sSf -m 30 "+call+" | wc -c"); strings.TrimSpace(got) != fmt.Sprint(largeBytes) {
				c.Errorf("%s calls %s, and gets %s bytes", m.Hostname, call, got)
			}
		}
	}
	if got := c.ctl("exec", "large", "--", "timeout", "30", "wget", "-qO-", published); len(got) != largeBytes {
		c.Errorf("the container calls its own published port, and gets %d bytes", len(got))
	}
}

func (c *cluster) visitorGetsLarge(address, host string) {
	c.Helper()
	visitor := c.visit(address, true)
	c.eventually("a visitor gets all of "+host+" at "+address, 2*soon, func() (string, bool) {
		answer, err := visitor.client.Get("https://" + host)
		if err != nil {
			return err.Error(), false
		}
		defer answer.Body.Close()
		n, err := io.Copy(io.Discard, answer.Body)
		return fmt.Sprint(answer.Status, n, err), n == largeBytes
	})
}
