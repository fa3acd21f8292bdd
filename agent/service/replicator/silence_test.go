package replicator

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// The leader takes a dead standby off the grantors, so the primary sends it no more heartbeats.
func TestSilentStandbyFailsChecksUntilItAnswers(t *testing.T) {
	withConfirms(t, func(r *rig) {
		passes := func() bool { return r.a.replicator.find("data").confirmer.checkConfirms(stretch) == nil }
		r.tell(func(o *registry.Dataset) {
			o.ConfirmsAlways = true
			o.Grant = &registry.StandbyGrant{Primary: "a", Term: o.Term, Number: 3, Grantors: []string{"b"}, Open: true}
		})
		r.pass(2 * time.Second)
		must(t, <-r.ask(stretch))
		r.b.cut.Store(true)
		r.until("checks fail", func() bool { return !passes() })
		r.tell(func(o *registry.Dataset) { o.Grant.Grantors = nil })
		for second := range 20 {
			r.pass(time.Second)
			if passes() {
				t.Fatalf("a check passes in second %d", second)
			}
		}
		r.b.cut.Store(false)
		r.until("checks pass", passes)
	})
}
