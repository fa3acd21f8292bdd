package routes

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/server/feed"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// fill runs units with a host each.
func (c *cluster) fill(routes, machines int) (apps []app) {
	var all ops
	for i := range machines {
		m := registry.MachineID(fmt.Sprint("m", i))
		all = append(all, machineAt(m, fmt.Sprintf("10.0.%d.%d", i/250, 1+i%250)), alive(m))
	}
	for i := range routes {
		a := app{name: unit.Name(fmt.Sprintf("app%d.service", i)), machine: registry.MachineID(fmt.Sprint("m", i%machines)), keys: fmt.Sprintf("Route=app%d.test", i)}
		all, apps = append(all, a.running()...), append(apps, a)
	}
	c.write(all...)
	return apps
}

// BenchmarkChange measures from a commit to the moment when a follower has the encoded table.
func BenchmarkChange(b *testing.B) {
	for _, routes := range []int{10, 1000, 10_000} {
		b.Run(fmt.Sprint("routes=", routes), func(b *testing.B) {
			c := newCluster(b)
			apps, f := c.fill(routes, 100), c.join("a")
			next := func() (bytes int) {
				<-f.wake
				pieces, err := c.news(f)
				c.must(err)
				return len(pieces[1])
			}
			bytes := next()
			var took []time.Duration
			for i := 0; b.Loop(); i++ {
				b.StopTimer()
				backoff.Sleep(b.Context(), 2*feed.RoundPause) // changes that come sooner are coalesced
				b.StartTimer()
				begin := time.Now()
				c.write(apps[0].reported(func(o *registry.Observed) { o.Withdrawn = i%2 == 0 }))
				next()
				took = append(took, time.Since(begin))
			}
			slices.Sort(took)
			b.ReportMetric(float64(took[len(took)/2].Microseconds()), "µs-median")
			b.ReportMetric(float64(bytes), "bytes/table")
		})
	}
}

// BenchmarkUnroutedReport measures what the directory spends on the report of another unit.
func BenchmarkUnroutedReport(b *testing.B) {
	c := newCluster(b)
	c.fill(1000, 100)
	c.join("a")
	view, news := c.cache.View(), registry.Changes{Events: []registry.Event{{Record: registry.Record{Key: registry.ObservedKey("m1", "db.service")}}}}
	for b.Loop() {
		c.Update(news, view)
		c.round()
	}
}

// BenchmarkFirstTable measures the index of 1,000 routes among 100,000 other units.
func BenchmarkFirstTable(b *testing.B) {
	c := newCluster(b)
	c.fill(1000, 100)
	plain := []byte("[Service]\nExecStart=/bin/job\n")
	others := ops{{Key: registry.FileKey(unit.HashOf(plain)), Value: plain}}
	for i := range 100_000 {
		a := app{name: unit.Name(fmt.Sprintf("job@%d.service", i)), machine: registry.MachineID(fmt.Sprint("m", i%100))}
		others = append(others, put(registry.UnitKey(a.name), &registry.Unit{File: string(unit.HashOf(plain))}), a.assigned(registry.Target_LAUNCHED))
	}
	c.write(others...)
	p, err := c.snapshot(b.Context())
	c.must(err)
	for b.Loop() {
		(*edition)(nil).next(p.View, newIndex(p, openSecret).update(p), true).line(0)
	}
}

// BenchmarkTroubledSites judges 1,000 healthy routes on 10,000 machines, among 100,000 other units.
func BenchmarkTroubledSites(b *testing.B) {
	for _, sets := range []int{1000, 1} {
		b.Run(fmt.Sprint("sets=", sets), func(b *testing.B) {
			c := newCluster(b)
			c.fill(0, 10_000)
			plain := []byte("[Service]\nExecStart=/bin/job\n")
			records := ops{{Key: registry.FileKey(unit.HashOf(plain)), Value: plain}}
			for i := range 1000 {
				m, set := registry.MachineID(fmt.Sprint("m", i)), fmt.Sprint("set", i%sets)
				c.write(app{unit.Name(fmt.Sprintf("app%d.service", i)), m, fmt.Sprintf("Route=app%d.test", i), set}.running()...)
				c.write(app{unit.Name(fmt.Sprintf("db%d.service", i)), m, "[Service]\nStateDirectory=rows\n", set}.running()...)
			}
			for i := range 100_000 {
				record := &registry.Unit{File: string(unit.HashOf(plain)), Target: registry.Target_LAUNCHED, Set: "jobs"}
				records = append(records, put(registry.UnitKey(unit.Name(fmt.Sprintf("job@%d.service", i))), record))
			}
			c.write(records...)
			p, err := c.snapshot(b.Context())
			c.must(err)
			x := newIndex(p, openSecret)
			x.update(p)
			routes := x.describe(p, all)
			for b.Loop() {
				if sites := ingressstatus.SitesOf(c.see(p.View)).Troubled(routes); len(sites) > 0 {
					b.Fatal(sites[0])
				}
			}
		})
	}
}
