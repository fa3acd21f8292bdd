package web

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/webclient"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

var screenshots = flag.String("screenshots", "", "directory for pictures of the views that the tests of the web page visit")

const sceneFiles = `
-- shop/compose.yaml --
x-base: &base {image: busybox, restart: always, stop_signal: SIGKILL, x-cluster: {UpdateSettle: 3s}}
services:
  web:
    <<: *base
    command: sh -c 'httpd -p 80; for n in $$(seq 9999); do echo "GET /orders/$$n 200"; timeout 0.$$((n / 20 % 3))2 sha1sum /dev/zero; sleep 1; done 2>/dev/null'
    environment: {VERSION: "1.4"}
    labels: {caddy: shop.example.org, caddy.reverse_proxy: "{{upstreams 80}}"}
    healthcheck: {test: "true", interval: 2s}
    deploy: {replicas: 3}
    x-cluster: {UpdateSettle: 2s, Publish: true}
  cache: {<<: *base, command: httpd -f}
  worker: {<<: *base, command: httpd -f, deploy: {replicas: 4}}
  db: {<<: *base, command: httpd -f, volumes: ["orders:/data"], x-cluster: {Copies: 2, MaxLoss: 1min, Prefer: hostname=m2}}
volumes: {orders: {}}
-- wiki/compose.yaml --
x-base: &base {image: busybox, restart: always, stop_signal: SIGKILL, command: httpd -f}
services:
  app:
    <<: *base
    volumes: ["pages:/etc"]
    environment: [VIRTUAL_HOST=wiki.example.org, VIRTUAL_PORT=80]
    x-cluster: {Prefer: hostname=m2, Publish: true}
  search: *base
volumes: {pages: {}}
-- monitoring/compose.yaml --
services:
  agent: {image: busybox, restart: always, command: httpd -f, deploy: {mode: global}}
  graphs: {image: busybox, restart: always, command: httpd -f}
-- transcode.service --
[Unit]
Description=Converts uploaded videos
[Service]
ExecStart=/bin/sleep infinity
[X-Cluster]
MachineMetadata=gpu=yes
`

// TestWebViews visits each view, in light, dark and on a phone, and then watches a machine die.
func TestWebViews(test *testing.T) {
	cluster.TakeTurn(test)
	c := cluster.Boot(test, lab.Options{Name: "webviews", Machines: 3})
	dir := console.Unpack(c, sceneFiles)
	typed := func(line string) {
		if code, out := console.Shell(c, dir, line); code != 0 {
			c.Fatalf("%s: %s", line, out)
		}
	}
	typed("clusterctl ingress enable --address " + website.IngressAddress + "/24 && for set in shop wiki monitoring; do clusterctl apply -y -m 'first version' $set; done")
	typed(`sed -i 's/"1.4"/"1.5"/' shop/compose.yaml && clusterctl apply -y -m 'faster checkout' shop`)
	link, _ := webclient.ServePage(c)
	t := webclient.Browser(c, chromedp.Flag("hide-scrollbars", true)).LogIn(link)
	take := func(name, path string, texts ...string) {
		t.Open(path)
		t.Sees("body", texts...)
		for _, look := range []struct {
			name, scheme string
			width        int64
		}{{"light", "light", 1280}, {"dark", "dark", 1280}, {"phone", "light", 390}} {
			t.Do(chromedp.EmulateViewport(look.width, 500))
			if !webclient.Evaluate[bool](t, "document.documentElement.scrollWidth <= innerWidth") {
				c.Errorf("%s is wider than %d px", path, look.width)
			}
			if *screenshots != "" {
				photograph(t, look.scheme, fmt.Sprintf("%s-%s.png", name, look.name))
			}
		}
	}
	take("overview", "/", "All is well", "cores free", "Disk")
	typed("clusterctl start --no-block transcode.service")
	take("units", "/units", "shop-db")
	take("pending", "/units/transcode.service", "Why it is pending")
	take("machine", "/machines/m2", "cores free")
	take("release", "/apps/shop/releases/2", "VERSION=1.5")
	take("what-if", "/what-if?lose=m2", "has a copy", "wiki.example.org", "its units would find no place")
	take("plan", "/do/drain/m1", "would move")
	// This release stays under way, however late the browser looks.
	typed(`sed -i 's/"1.5"/"1.6"/; s/UpdateSettle: 2s/UpdateSettle: 30min/' shop/compose.yaml && clusterctl apply -y --no-block -m 'gift cards' shop`)
	take("app", "/apps/shop", "of 3 units have settled", "behind")
	take("unit", "/units/shop-web@1.service", "GET /orders/1 200", "peak")
	take("journal", "/apps/shop/journal", "shop-web@1 GET /orders/", "shop-web@3 GET /orders/")
	take("events", "/events", "gift cards")

	t.Open("/")
	m2 := "#m-" + c.Active("shop-db.service")["shop-db.service"].Machine
	t.Sees(m2, "m2", "shop-db")
	if err := c.Lab.Kill("m2"); err != nil {
		c.Fatal(err)
	}
	t.Sees(m2, "dead")
	t.Sees(".machine.good .chips .good", "shop-db") // without a reload
	take("trouble", "/", "pending: its data")
	t.Sees("#moves", "shop-db", "takes over from m2")
	t.Sees(".problems a[href^='/sites/']", "wiki.example.org")
	click(t, "wiki.example.org")
	t.Sees("h1", "wiki")
	take("dead", "/machines/m2", "takes over from m2")
	t.Open("/units")
	t.Sees("main", "shop-db")
	if err := c.Lab.Kill("m3"); err != nil {
		c.Fatal(err)
	}
	t.Sees("#stale", "The cluster store does not answer")
	click(t, "Overview")
	t.Sees("main", "doesn't answer, so this information may be out of date")
	t.Sees(".problems code", "clusterctl doctor", "clusterd recover") // not only the last command
	if err := c.Lab.Start(c.Context(), "m3"); err != nil {
		c.Fatal(err)
	}
	t.Eventually("the banner goes", cluster.Failover, func() (string, bool) { return t.Text("#stale"), t.Text("#stale") == "" })
	webclient.Evaluate[bool](t, "delete localStorage.token") // Log out would end the server
	take("login", "/", "Log in")
}

// picture keeps what the tab shows, if pictures are wanted.
func picture(t *webclient.Tab, name string) {
	if *screenshots != "" {
		photograph(t, "light", name+".png")
	}
}

func photograph(t *webclient.Tab, scheme, name string) {
	_, err := chromedp.Call(t.Ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}})
	if err != nil {
		t.Fatal(err)
	}
	picture, err := chromedp.Run(t.Ctx, chromedp.FullScreenshot(100))
	if err == nil {
		err = os.WriteFile(filepath.Join(*screenshots, name), picture, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}
