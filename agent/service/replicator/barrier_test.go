package replicator

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/service/replicator/protocol"
	"github.com/clusterd/clusterd/registry"
)

// migrate writes a text without fsync, and asks for a barrier.
func (r *rig) migrate(text string) {
	r.Helper()
	must(r.T, r.a.Write(r.a.file("data"), text, false))
	r.tell(func(o *registry.Dataset) { o.BarrierAsked = o.NextBarrier() })
}

func (r *rig) barrierPassed() bool {
	return r.a.report("data").BarrierPassed == r.orders["data"].BarrierAsked
}

func TestBarrierSurvivesABlackout(t *testing.T) {
	for _, standbys := range [][]string{nil, {"b"}, {"b", "c"}} {
		withRig(t, func(r *rig) {
			r.orders["data"].Standbys, r.orders["data"].Copies = standbys, uint32(len(standbys)+1)
			r.replicate("schema 1")
			for _, text := range []string{"schema 2", "schema 3"} {
				r.migrate(text)
				if r.pass(roundEvery / 4); !r.barrierPassed() {
					r.Fatalf("%v: the barrier waits for a periodic round", standbys)
				}
			}
			for _, m := range []*rigMachine{r.a, r.b, r.c} {
				m.cut.Store(true)
				m.PowerCut()
				m.start()
			}
			r.until("the primary has it", func() bool { return r.a.read("data") == "schema 3" })
			for _, m := range []*rigMachine{r.b, r.c}[:len(standbys)] {
				r.until(m.ID+" has it", func() bool { return m.newest("data", "data") == "schema 3" })
			}
		})
	}
}

func TestBarrierWaitsForEachStandby(t *testing.T) {
	withRig(t, func(r *rig) {
		r.orders["data"].Standbys = []string{"b", "c"}
		r.replicate("schema 1")
		r.c.cut.Store(true)
		r.migrate("schema 2")
		if r.pass(9 * time.Second); r.barrierPassed() {
			r.Fatal("it has passed without c")
		}
		r.migrate("schema 3") // during the first barrier
		r.c.cut.Store(false)
		r.until("both pass", r.barrierPassed)
		if got := r.c.newest("data", "data"); got != "schema 3" || len(r.a.report("data").InSync) != 2 {
			r.Errorf("c has %q: %v", got, r.a.report("data"))
		}
	})
}

func TestBarrierLeavesOutADeadStandby(t *testing.T) {
	withRig(t, func(r *rig) {
		r.orders["data"].MaxLossMs = time.Hour.Milliseconds()
		r.replicate("schema 1")
		r.b.PowerCut()
		r.migrate("schema 2")
		r.until("it passes", r.barrierPassed)
		if report := r.a.report("data"); len(report.InSync) > 0 {
			r.Fatalf("b could be promoted: %v", report)
		}
		r.tell(func(o *registry.Dataset) { o.BarrierPassed, o.MissedBarrier = 1, []string{"b"} })
		r.migrate("schema 3")
		if r.pass(roundEvery); !r.barrierPassed() {
			r.Error("the next barrier waits for b again")
		}
		r.b.start()
		r.await(r.a, "b is in sync", func(c *registry.DatasetReplica) bool { return slices.Contains(c.InSync, "b") })
		if got := r.b.newest("data", "data"); got != "schema 3" {
			r.Errorf("b has %q", got)
		}
	})
}

func TestBarrierNeedsThePrimarysDisk(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("schema 1")
		r.a.Inject(func(operation, _ string) error {
			if operation == "SyncFS" {
				return errors.New("input/output error")
			}
			return nil
		})
		r.migrate("schema 2")
		r.pass(2 * protocol.BarrierTimeout)
		if r.barrierPassed() || !strings.Contains(r.a.report("data").Problem, "input/output") {
			r.Fatalf("got %v", r.a.report("data"))
		}
		r.a.Inject(nil)
		r.a.Crash()
		r.a.start()
		r.until("the next process passes it", r.barrierPassed)
		if got := r.b.newest("data", "data"); got != "schema 2" {
			r.Errorf("b has %q", got)
		}
	})
}

func TestFailingSnapshotsAreReported(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.a.Inject(func(operation, _ string) error {
			if operation == "Snapshot" {
				return errors.New("input/output error")
			}
			return nil
		})
		r.tell(func(o *registry.Dataset) { o.Standbys, o.Copies = nil, 1 })
		r.a.write("data", "two")
		r.pass(time.Hour + 5*time.Minute)
		if got := r.a.report("data").Problem; !strings.Contains(got, "snapshots fail") {
			r.Errorf("the problem is %q", got)
		}
		r.a.Inject(nil)
		r.await(r.a, "the problem ends", func(c *registry.DatasetReplica) bool { return c.Problem == "" })
	})
}
