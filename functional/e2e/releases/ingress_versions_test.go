package releases

import (
	"context"
	"net/http/cookiejar"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

// bundledProject has two sites whose pages name their scripts, and one that names its instance.
const bundledProject = `name: bundled
x-site: &site
  image: busybox
  init: true
  command: sh -c 'mkdir /w; echo VERSION page | tee /w/index.html >/w/VERSION.js; exec httpd -f -p 8080 -h /w'
services:
  one: {<<: *site, x-cluster: {Route: one.example.org, RoutePort: 8080, UpdateSettle: 3}}
  three: {<<: *site, scale: 3, x-cluster: {Route: three.example.org, RoutePort: 8080, UpdateSettle: 3}}
  chat:
    <<: *site
    scale: 2
    command: sh -c 'mkdir /w; echo chat $$(hostname) >/w/index.html; exec httpd -f -p 8080 -h /w'
    x-cluster: {Route: chat.example.org sticky=yes, RoutePort: 8080, UpdateSettle: 0}
`

func TestPageFindsItsScriptsInAnUpdate(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "versions", Machines: 2}))
	c.Ctl("ingress", "enable")
	apply := func(version string) {
		c.Ctl("apply", "--yes", c.File("compose.yaml", strings.ReplaceAll(bundledProject, "VERSION", version)))
	}
	apply("v1")
	ctx, stop := context.WithCancel(t.Context())
	var browsing sync.WaitGroup
	defer browsing.Wait()
	defer stop()
	for _, url := range []string{"https://one.example.org/", "https://three.example.org/"} {
		for _, keepsCookies := range []bool{true, false} {
			pages, scripts := visitTwoMachines(c, keepsCookies)
			pages.Gets(url, "v1")
			scripts.Gets(url, "v1")
			browsing.Go(func() {
				if seen := browse(ctx, pages, scripts, url); !slices.Equal(seen, []string{"v1", "v2", "v1"}) {
					t.Errorf("%s, cookies %v: the visitor saw %q", url, keepsCookies, seen[:min(len(seen), 9)])
				}
			})
		}
	}
	apply("v2")
	apply("v1")

	const chat = "https://chat.example.org/"
	first, second := visitTwoMachines(c, true)
	first.Gets(chat, "chat")
	second.Gets(chat, "chat")
	home, _ := first.Request("GET", chat)
	for _, v := range []website.Visitor{first, first, second, second} {
		if got, err := v.Request("GET", chat); got != home {
			t.Errorf("a sticky visitor of %q got %q, %v", home, got, err)
		}
	}
	answer, err := website.Visit(c, "10.77.0.11", true).Client.Head("https://three.example.org/")
	if err != nil || len(answer.Cookies()) > 0 {
		t.Errorf("after the update: %v, %v", answer, err)
	}
}

// visitTwoMachines returns one visitor's connections to m1 and m2.
func visitTwoMachines(c *cluster.Cluster, keepsCookies bool) (first, second website.Visitor) {
	first = website.Visit(c, "10.77.0.11", true)
	second = website.Visit(c, "10.77.0.12", false)
	if keepsCookies {
		first.Client.Jar, _ = cookiejar.New(nil)
		second.Client.Jar = first.Client.Jar
	}
	return first, second
}

// browse loads a page and its script until ctx ends. It returns the versions and errors, without repetitions.
func browse(ctx context.Context, pages, scripts website.Visitor, url string) (seen []string) {
	for tick := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-tick {
		page, err := pages.Request("GET", url)
		version, _, _ := strings.Cut(page, " ")
		if err == nil {
			_, err = scripts.Request("GET", url+version+".js")
		}
		seen = append(seen, version)
		if err != nil {
			seen = append(seen, err.Error())
		}
	}
	return slices.Compact(seen)
}
