package bench

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/netprobe"
	"github.com/clusterd/clusterd/functional/harness/website"
)

// BenchmarkIngressUpdates counts the requests that fail while a site is updated again and again.
func BenchmarkIngressUpdates(b *testing.B) {
	const updates, perSecond = 100, 500
	t := newTable(fmt.Sprint(updates, " updates behind the ingress\trequests\ta second\tfailed\tone update"))
	c := benchCluster(b)
	c.Install("site")
	c.Ctl("ingress", "enable")
	v := website.Visit(c, "10.77.0.11", false)
	for _, instances := range []int{1, 3} {
		s := website.Storefront{Cluster: c, Dir: c.DirWith(map[string]string{"shop.network": netprobe.OverlayNetwork})}
		deploy := func(version int) {
			s.Write("shop@.container", website.Site(fmt.Sprint("v", version), "Network=shop.network\n"+
				fmt.Sprintf("[X-Cluster]\nRoute=shop.example.org\nRoutePort=8080\nUpdateSettle=0\nInstances=%d\n", instances)))
			c.Ctl("apply", "--yes", "--set", "shop", s.Dir)
		}
		deploy(0)
		v.Gets(website.ShopURL, "v0")
		// so that each stop finds requests under way
		begun, stop := time.Now(), v.Load(website.ShopURL+"slow?10ms", perSecond)
		for version := range updates {
			deploy(version + 1)
		}
		requests, failures := stop()
		took := time.Since(begun).Seconds()
		v.Gets(website.ShopURL, fmt.Sprint("v", updates))
		t.row("Instances=%d\t%d\t%.0f\t%d\t%.1f s", instances, requests, float64(requests)/took, len(failures), took/updates)
		b.ReportMetric(float64(len(failures)), fmt.Sprintf("failed/%d-instances", instances))
		if len(failures) > 0 {
			b.Errorf("Instances=%d: requests failed:\n%s", instances, strings.Join(failures[:min(len(failures), 10)], "\n"))
		}
		c.Ctl("destroy", "--yes", "--set", "shop")
	}
	t.print(b)
}
