package replicator

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// atEachStep runs a test once for each operation on a machine's storage, with a power cut before
// that operation, and once more with a crash. The test calls interrupt around the work in question,
// after which the replicator is not running.
func atEachStep(t *testing.T, test func(r *rig, interrupt func(m *rigMachine, work func()))) {
	for name, end := range map[string]func(*rigMachine){"power cut": (*rigMachine).PowerCut, "crash": (*rigMachine).Crash} {
		for step, reached := int64(1), true; reached && !t.Failed(); step++ {
			reached = false
			interrupt := func(m *rigMachine, work func()) {
				var steps atomic.Int64
				m.Inject(func(operation, path string) error {
					if operation != "Stat" && operation != "Reserve" && steps.Add(1) == step {
						m.rig.Log("interrupted before", operation, path)
						m.Kill()
					}
					return nil
				})
				work()
				m.rig.pass(5 * time.Second)
				m.Inject(nil)
				reached = m.Killed()
				end(m)
			}
			t.Run(fmt.Sprint(name, " ", step), func(t *testing.T) { withRig(t, func(r *rig) { test(r, interrupt) }) })
		}
	}
}

func TestInterruptedAdoptionLosesNothing(t *testing.T) {
	atEachStep(t, func(r *rig, interrupt func(*rigMachine, func())) {
		r.a.write("data", "plain")
		interrupt(r.a, func() { r.tell() })
		r.a.start()
		r.until("both have the data", func() bool { return r.a.read("data") == "plain" && r.b.newest("data", "data") == "plain" })
	})
}

func TestInterruptedStandbyHasAWholeCopy(t *testing.T) {
	atEachStep(t, func(r *rig, interrupt func(*rigMachine, func())) {
		r.replicate("one")
		interrupt(r.b, func() { r.a.write("data", "two") })
		r.a.PowerCut()
		r.b.start()
		r.elect(r.b)
		if got := r.b.read("data"); got != "one" && got != "two" {
			r.Errorf("the standby has %q", got)
		}
	})
}

func TestInterruptedFormerPrimaryKeepsItsWrites(t *testing.T) {
	atEachStep(t, func(r *rig, interrupt func(*rigMachine, func())) {
		r.replicate("one")
		r.a.write("data", "only on a")
		r.a.PowerCut()
		r.elect(r.b)
		r.b.write("data", "two")
		interrupt(r.a, r.a.start)
		r.a.start()
		r.until("it follows the new holder", func() bool { return r.a.newest("data", "data") == "two" })
		r.await(r.a, "it keeps its writes", func(c *registry.DatasetReplica) bool { return len(c.Kept) == 1 })
	})
}
