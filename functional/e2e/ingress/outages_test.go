package ingress

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/webclient"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestStatusSeesWhatVisitorsSee breaks a site and an ingress machine, while all units stay active.
func TestStatusSeesWhatVisitorsSee(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "outages", Machines: 2})
	c.Install("site")
	c.Ctl("machine", "set", "m1", "edge=yes")
	c.Ctl("ingress", "enable", "--machines", "edge=yes")
	for name, machine := range map[string]string{"shop": "m1", "wiki": "m2"} {
		text := "[Service]\nExecStart=/var/lib/site " + name + "\n" + website.Routed(name+".example.org")
		c.Ctl("start", c.File(name+".service", text+"MachineID="+machine+"\n"))
	}
	const wikiURL = "https://wiki.example.org/"
	v := website.Visit(c, cluster.PublicAddress("m1"), false)
	v.Gets(website.ShopURL, "shop")
	v.Gets(wikiURL, "wiki")
	says := func(code int, text string) {
		t.Helper()
		c.Eventually("is-system-running says "+text, 30*time.Second, func() (string, bool) {
			seen := c.Try("is-system-running")
			if strings.Contains(seen.Stderr, "wiki") {
				t.Fatalf("a stranger has raised an alarm: %s", seen)
			}
			return seen.String(), seen.Code == code && strings.Contains(seen.String(), text)
		})
	}
	in := diagnosis.NewInbox(c)
	c.Ctl("notify", "add", "phone", in.URL+"phone")
	c.Ctl("web", "--no-open", "--route", "cluster.example.org")
	c.Eventually("the ingress has the web page", cluster.Soon, func() (string, bool) {
		_, err := v.Request("GET", webclient.TeamOrigin)
		return fmt.Sprint(err), err == nil
	})
	admin := webclient.Teammate{Visitor: v}.LogIn()
	says(0, "running")
	defer v.Load(wikiURL+"error", 2)()

	c.Must("m1", "touch", "/run/shop.broken")
	if _, err := v.Request("POST", website.ShopURL+"orders"); err == nil {
		t.Fatal("the broken shop takes an order")
	}
	says(1, "shop.example.org is down: every request through m1 fails: shop answers with status 500")
	diagnosis.AdviceShows(c, "shop answers with status 500", "clusterctl journal shop", "a request fails")
	admin.Sees("/", "shop answers with status 500")
	in.With(c, "phone", "shop answers with status 500")
	c.Must("m1", "rm", "/run/shop.broken")
	says(0, "running") // without a visitor

	order := func(body string) {
		t.Helper()
		res, err := v.Client.Post(website.ShopURL+"order", "text/plain", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
	}
	for range 3 {
		order("good")
	}
	c.Eventually("bad orders are shown", 30*time.Second, func() (string, bool) {
		order("evil")
		c.Ctl("is-system-running") // they raise no alarm
		status := c.Ctl("status")
		return status, strings.Contains(status, "cluster: some requests fail")
	})
	c.Must("m1", "touch", "/run/shop.full")
	c.Eventually("good orders that fail raise the alarm", 30*time.Second, func() (string, bool) {
		order("good")
		v.Gets(website.ShopURL, "shop")
		seen := c.Try("is-system-running")
		return seen.String(), seen.Code == 1 && strings.Contains(seen.Stderr, "shop.example.org may be down: every write")
	})
	c.Must("m1", "rm", "/run/shop.full")
	order("good")
	says(0, "running")

	c.Must("m2", "systemd-run", "--quiet", "--unit=squatter", "/var/lib/site", "squatter", "80")
	late := website.Visit(c, cluster.PublicAddress("m2"), false)
	late.Eventually("the port is taken", cluster.Soon, func() (string, bool) {
		body, _ := late.Request("GET", "http://shop.example.org/")
		return body, body == "squatter"
	})
	c.Ctl("machine", "set", "m2", "edge=yes")
	says(1, "ingress on m2 serves no visitors: another program listens on port 80")
	if records := c.Ctl("ingress", "dns"); !strings.Contains(records, v.Address) || strings.Contains(records, "m2") {
		t.Errorf("want only records for m1:\n%s", records)
	}
	c.Must("m2", "systemctl", "stop", "squatter")
	says(0, "running")
	late.Gets(website.ShopURL, "shop")
	if records := c.Ctl("ingress", "dns"); !strings.Contains(records, late.Address) {
		t.Errorf("the records lack m2:\n%s", records)
	}

	c.Must("m2", "nft", "table inet closed { chain in { type filter hook input priority 0; "+
		"iifname eth0 tcp dport { 80, 443 } drop; }; }")
	c.Eventually("the records leave out a machine with closed ports", 90*time.Second, func() (string, bool) {
		records := c.Ctl("ingress", "dns")
		return records, strings.Contains(records, v.Address) && !strings.Contains(records, late.Address)
	})
	c.Must("m2", "nft", "delete table inet closed")

	c.Must("m1", "nft", "table inet shut { chain in { type filter hook input priority 0; "+
		"iifname eth0 tcp dport { 7428, 8080 } drop; }; }")
	late.Client.Timeout = 5 * time.Second
	defer late.Load(website.ShopURL, 1)()
	says(1, "shop.example.org may be down: every request through m2 fails: the proxy can't reach shop")
	diagnosis.AdviceShows(c, "the proxy can't reach shop", "clusterctl routes --output json", v.Address+":8080")
}
