package replicator

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
)

// A burst of writes is large but young. Units that stop for a small lag would wait for all of it.
func TestUnitsRunUntilTheSuccessorHasALastBurst(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.pass(idleEvery)
		arrive := make(chan struct{})
		r.b.Inject(func(operation, _ string) error {
			if operation == "Receive" {
				<-arrive
			}
			return nil
		})
		r.a.write("data", "burst")
		r.tell(func(o *registry.Dataset) { o.Successor = "b" })
		if r.pass(caughtUp / 2); r.a.report("data").CaughtUp != "" {
			r.Error("the units are stopped while the burst is on its way")
		}
		close(arrive)
		r.await(r.a, "the move goes on", func(c *registry.DatasetReplica) bool { return c.CaughtUp == "b" })
	})
}
