package bench

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/functional/lab"
)

// BenchmarkDemoShop reports the figures of TestDemoShop.
func BenchmarkDemoShop(b *testing.B) {
	for machine, cut := range workloads.ShopLosesEachMachine(cluster.Boot(b,
		cluster.Servers(lab.Options{Name: "demoshop"}))) {
		b.ReportMetric(cut.Outage.Seconds(), machine+"-away-s")
		b.ReportMetric(float64(cut.Lost), machine+"-lost")
	}
}
