package functional

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// BenchmarkIngressUpdates counts the requests that fail while a site is updated again and again.
func BenchmarkIngressUpdates(b *testing.B) {
	const updates, perSecond = 100, 500
	t := newTable(fmt.Sprint(updates, " updates behind the ingress\trequests\ta second\tfailed\tone update"))
	c := benchCluster(b)
	c.install("site")
	c.ctl("ingress", "enable")
	v := c.visit("10.77.0.11", false)
	for _, instances := range []int{1, 3} {
		s := storefront{c, c.dir(map[string]string{"shop.network": overlayNetwork})}
		deploy := func(version int) {
			s.write("shop@.container", site(fmt.Sprint("v", version), "Network=shop.network\n"+
				fmt.Sprintf("[X-Cluster]\nRoute=shop.example.org\nRoutePort=8080\nUpdateSettle=0\nInstances=%d\n", instances)))
			c.ctl("apply", "--yes", "--set", "shop", s.dir)
		}
		deploy(0)
		v.gets(shopURL, "v0")
		begun, stop := time.Now(), v.load(shopURL+"slow?10ms", perSecond) // so that each stop finds requests under way
		for version := range updates {
			deploy(version + 1)
		}
		requests, failures := stop()
		took := time.Since(begun).Seconds()
		v.gets(shopURL, fmt.Sprint("v", updates))
		t.row("Instances=%d\t%d\t%.0f\t%d\t%.1f s", instances, requests, float64(requests)/took, len(failures), took/updates)
		b.ReportMetric(float64(len(failures)), fmt.Sprintf("failed/%d-instances", instances))
		if len(failures) > 0 {
			b.Errorf("Instances=%d: requests failed:\n%s", instances, strings.Join(failures[:min(len(failures), 10)], "\n"))
		}
		c.ctl("destroy", "--yes", "--set", "shop")
	}
	t.print(b)
}
