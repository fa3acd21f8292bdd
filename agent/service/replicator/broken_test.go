package replicator

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

func TestBrokenPoolIsReportedInEachTerm(t *testing.T) {
	for _, reboots := range []bool{false, true} {
		withRig(t, func(r *rig) {
			r.a.inUse = true
			r.replicate("one")
			if r.a.Break(); reboots {
				r.a.PowerCut()
				r.a.start()
			}
			knows := func() bool {
				report := r.a.report("data")
				return report.Broken != "" && report.BrokenTerm.Compare(r.orders["data"].Term) == 0
			}
			r.until("the holder reports its pool", knows)
			r.elect(r.b)
			r.until("it knows the new term", knows)
			r.a.Repair()
			r.a.inUse = false
			r.a.start()
			r.replicate("two")
			r.await(r.a, "it is a sound standby", func(c *registry.DatasetReplica) bool { return c.Broken == "" })
		})
	}
}

func TestFullPoolIsNotBroken(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.a.Resize(0)
		r.a.Crash()
		r.a.start()
		r.pass(time.Minute)
		if report := r.a.report("data"); report.Broken != "" || report.Problem == "" {
			r.Error(report)
		}
	})
}
