package replicator

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

func wantOneCopy(o *registry.Dataset) { o.Copies = 1 }

func isVerified(c *registry.DatasetReplica) bool { return !c.Unverified }

func TestPrimaryReadsItsDataBeforeItIsTheOnlyCopy(t *testing.T) {
	for _, damaged := range []bool{false, true} {
		withRig(t, func(r *rig) {
			if r.replicate("one"); damaged {
				r.b.damageData()
			}
			r.elect(r.b)
			if r.pass(time.Minute); isVerified(r.b.report("data")) || !isUndamaged(r.b.report("data")) {
				r.Fatalf("while a standby is wanted, it reports %v", r.b.report("data"))
			}
			r.tell(wantOneCopy)
			if c := r.await(r.b, "it has read its data", isVerified); isUndamaged(c) == damaged {
				r.Errorf("damaged is %v, and it reports %v", damaged, c)
			}
		})
	}
}

func TestFailedReadingOfTheOnlyCopyIsReportedAndRepeated(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.a.failAt("Verify", "")
		r.tell(wantOneCopy)
		r.await(r.a, "it is reported", func(c *registry.DatasetReplica) bool { return c.ScrubProblem != "" && c.Unverified })
		r.a.Inject(nil)
		r.a.scrubNow()
		r.await(r.a, "it has read its data", isVerified)
	})
}
