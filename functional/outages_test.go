package functional

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestStatusSeesWhatVisitorsSee breaks a site and an ingress machine, while all units stay active.
func TestStatusSeesWhatVisitorsSee(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "outages", Machines: 2})
	c.install("site")
	c.ctl("machine", "set", "m1", "edge=yes")
	c.ctl("ingress", "enable", "--machines", "edge=yes")
	for name, machine := range map[string]string{"shop": "m1", "wiki": "m2"} {
		text := "[Service]\nExecStart=/var/lib/site " + name + "\n" + routed(name+".example.org")
		c.ctl("start", c.file(name+".service", text+"MachineID="+machine+"\n"))
	}
	const wikiURL = "https://wiki.example.org/"
	v := c.visit(publicAddress("m1"), false)
	v.gets(shopURL, "shop")
	v.gets(wikiURL, "wiki")
	says := func(code int, text string) {
		t.Helper()
		c.eventually("is-system-running says "+text, 30*time.Second, func() (string, bool) {
			seen := c.try("is-system-running")
			if strings.Contains(seen.stderr, "wiki") {
				t.Fatalf("a stranger has raised an alarm: %s", seen)
			}
			return seen.String(), seen.code == code && strings.Contains(seen.String(), text)
		})
	}
	in := c.newInbox()
	c.ctl("notify", "add", "phone", in.url+"phone")
	c.ctl("web", "--no-open", "--route", "cluster.example.org")
	c.eventually("the ingress has the web page", soon, func() (string, bool) {
		_, err := v.request("GET", teamOrigin)
		return fmt.Sprint(err), err == nil
	})
	admin := teammate{visitor: v}.logIn()
	says(0, "running")
	defer v.load(wikiURL+"error", 2)()

	c.must("m1", "touch", "/run/shop.broken")
	if _, err := v.request("POST", shopURL+"orders"); err == nil {
		t.Fatal("the broken shop takes an order")
	}
	says(1, "shop.example.org is down: every request through m1 fails: shop answers with status 500")
	c.adviceShows("shop answers with status 500", "clusterctl journal shop", "a request fails")
	admin.sees("/", "shop answers with status 500")
	in.with(c, "phone", "shop answers with status 500")
	c.must("m1", "rm", "/run/shop.broken")
	says(0, "running") // without a visitor

	order := func(body string) {
		t.Helper()
		res, err := v.client.Post(shopURL+"order", "text/plain", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
	}
	for range 3 {
		order("good")
	}
	c.eventually("bad orders are shown", 30*time.Second, func() (string, bool) {
		order("evil")
		c.ctl("is-system-running") // they raise no alarm
		status := c.ctl("status")
		return status, strings.Contains(status, "cluster: some requests fail")
	})
	c.must("m1", "touch", "/run/shop.full")
	c.eventually("good orders that fail raise the alarm", 30*time.Second, func() (string, bool) {
		order("good")
		v.gets(shopURL, "shop")
		seen := c.try("is-system-running")
		return seen.String(), seen.code == 1 && strings.Contains(seen.stderr, "shop.example.org may be down: every write")
	})
	c.must("m1", "rm", "/run/shop.full")
	order("good")
	says(0, "running")

	c.must("m2", "systemd-run", "--quiet", "--unit=squatter", "/var/lib/site", "squatter", "80")
	late := c.visit(publicAddress("m2"), false)
	late.eventually("the port is taken", soon, func() (string, bool) {
		body, _ := late.request("GET", "http://shop.example.org/")
		return body, body == "squatter"
	})
	c.ctl("machine", "set", "m2", "edge=yes")
	says(1, "ingress on m2 serves no visitors: another program listens on port 80")
	if records := c.ctl("ingress", "dns"); !strings.Contains(records, v.address) || strings.Contains(records, "m2") {
		t.Errorf("want only records for m1:\n%s", records)
	}
	c.must("m2", "systemctl", "stop", "squatter")
	says(0, "running")
	late.gets(shopURL, "shop")
	if records := c.ctl("ingress", "dns"); !strings.Contains(records, late.address) {
		t.Errorf("the records lack m2:\n%s", records)
	}

	c.must("m2", "nft", "table inet closed { chain in { type filter hook input priority 0; "+
		"iifname eth0 tcp dport { 80, 443 } drop; }; }")
	c.eventually("the records leave out a machine with closed ports", 90*time.Second, func() (string, bool) {
		records := c.ctl("ingress", "dns")
		return records, strings.Contains(records, v.address) && !strings.Contains(records, late.address)
	})
	c.must("m2", "nft", "delete table inet closed")

	c.must("m1", "nft", "table inet shut { chain in { type filter hook input priority 0; "+
		"iifname eth0 tcp dport { 7428, 8080 } drop; }; }")
	late.client.Timeout = 5 * time.Second
	defer late.load(shopURL, 1)()
	says(1, "shop.example.org may be down: every request through m2 fails: the proxy can't reach shop")
	c.adviceShows("the proxy can't reach shop", "clusterctl routes --output json", v.address+":8080")
}
