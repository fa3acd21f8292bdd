package replicator

import (
	"fmt"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

func (r *rig) reportInElection(m *rigMachine, silent time.Duration) *registry.DatasetReplica {
	r.tell(func(o *registry.Dataset) {
		o.Term.Count++
		o.Phase, o.SilentMs = registry.DatasetPhase_DATASET_ELECTING, silent.Milliseconds()
	})
	return r.await(m, "it reports its snapshot", func(c *registry.DatasetReplica) bool { return c.Newest != "" })
}

func TestStandbyKnowsItsAgeAfterARestart(t *testing.T) {
	const long = 10 * time.Minute
	for _, tt := range []struct {
		name                             string
		idle, before, off, after, silent time.Duration
		overdue                          bool
	}{
		{name: "a blackout", off: long},
		{name: "of an idle volume", idle: 2 * long, off: long},
		{name: "the holder hung before", before: long, overdue: true},
		{name: "the holder hangs afterwards", after: long, overdue: true},
		{name: "the holder has no lease afterwards", after: long, silent: long},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withRig(t, func(r *rig) {
				r.replicate("one")
				r.pass(tt.idle + time.Second)
				r.a.PowerCut()
				r.pass(tt.before)
				r.b.PowerCut()
				r.pass(tt.off)
				r.b.start()
				r.pass(tt.after)
				c := r.reportInElection(r.b, tt.silent)
				behind, most := time.Duration(c.BehindMs)*time.Millisecond, long+min(tt.idle, storeAgeEvery)+2*idleEvery
				if behind < long || behind > most {
					r.Errorf("it is %v behind", behind)
				}
				if !c.Restarted || c.Overdue != tt.overdue {
					r.Errorf("it reports %v", c)
				}
			})
		})
	}
}

func TestPrimarysReportExposesARevertedStandby(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("old")
		r.pass(time.Second)
		image, reports := r.b.Image(), map[string]bool{}
		for i := range 30 {
			r.a.write("data", fmt.Sprint(i))
			r.pass(roundEvery)
			reports[fmt.Sprint(r.a.report("data"), r.b.report("data"))] = true
		}
		if len(reports) > 3 {
			r.Errorf("the reports change %d times in a minute", len(reports))
		}
		from := registry.ParseSnapshotID(r.a.report("data").InSyncFrom)
		r.a.PowerCut()
		r.b.SetBack(image)
		r.b.start()
		if c := r.reportInElection(r.b, 0); registry.ParseSnapshotID(c.Newest).Compare(from) >= 0 || c.BehindMs < 60_000 {
			r.Errorf("it passes for in sync from %v: %v", from, c)
		}
	})
}
