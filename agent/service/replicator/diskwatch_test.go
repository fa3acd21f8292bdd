package replicator

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/service/replicator/hostsim"
	"github.com/clusterd/clusterd/registry"
)

func TestHungStandbyIsSilentAndStillPromises(t *testing.T) {
	for delay, hangs := range map[hostsim.Delay]bool{hostsim.Frozen: true, hostsim.Dead: true, hostsim.Busy: false} {
		withRig(t, func(r *rig) {
			o := r.orders["data"]
			o.Grant = &registry.StandbyGrant{Primary: "a", Term: o.Term, Number: 1, Grantors: []string{"b"}, Open: true}
			r.replicate("one")
			want := func(hangs bool) {
				silence := r.a.replicator.find("data").granted.silence("b")
				if isSilent := silence >= registry.StallReportAfter; isSilent != hangs {
					t.Errorf("delay %d: the standby is silent for %v", delay, silence)
				}
				if report := r.b.report("data"); report.HasHungDisk() != hangs {
					t.Errorf("delay %d: it reports %v", delay, report)
				}
				if !r.a.Leases.Holds(rigUnit) {
					t.Errorf("delay %d: the holder has lost its lease", delay)
				}
			}
			r.b.SetDelay(delay)
			r.pass(9 * time.Second)
			want(hangs)
			r.pass(time.Minute)
			want(hangs)
			r.b.SetDelay(hostsim.NoDelay)
			r.pass(2 * time.Second)
			want(false)
		})
	}
}
