package replicator

import (
	"errors"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/service/replicator/hostsim"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

func limitTo(mib int64) func(*registry.Dataset) {
	return func(o *registry.Dataset) { o.DataMaxBytes = mib << 20 }
}

func (m *rigMachine) quota() int64 { return m.LimitOf(m.Store.Path("pool", "data", "live")) }

func (m *rigMachine) refusesWrites(when string) {
	m.rig.Helper()
	if err := m.Write(m.file("data")+"2", "more", true); !errors.Is(err, unix.EDQUOT) {
		m.rig.Errorf("%s: a write on %s: %v", when, m.ID, err)
	}
}

func TestALimitFollowsTheData(t *testing.T) {
	withRig(t, func(r *rig) {
		r.tell(limitTo(100))
		r.replicate(hostsim.Bulk(100))
		r.await(r.a, "the limit is reported", (*registry.DatasetReplica).GetAtLimit)
		r.a.refusesWrites("at first")

		line := readLine(r.a.Store.Path("pool", "data", "live"))
		r.a.PowerCut()
		r.a.start()
		r.until("it serves after a boot", func() bool { return r.a.serves("data") })
		r.a.refusesWrites("after a boot")
		if readLine(r.a.Store.Path("pool", "data", "live")).String() == line.String() {
			t.Error("the limit has kept the boot out of the line of descent")
		}

		r.elect(r.b)
		r.b.refusesWrites("after a failover")
		r.await(r.a, "a standby reports no limit", func(c *registry.DatasetReplica) bool { return !c.AtLimit })

		must(t, os.Remove(r.b.file("data")))
		r.await(r.b, "a deletion ends the report", func(c *registry.DatasetReplica) bool { return !c.AtLimit })
		for _, mib := range []int64{200, 100_000, 50, 0} {
			if r.tell(limitTo(mib)); r.b.quota()>>20 != mib%100_000 {
				t.Errorf("DataMax=%dM: the quota is %d", mib, r.b.quota())
			}
		}
	})
}

func TestAVolumeAtItsLimitCanBeRestored(t *testing.T) {
	withRig(t, func(r *rig) {
		r.tell(limitTo(100))
		r.replicate("good")
		good := r.a.snapshotNow("data", "")
		r.replicate(hostsim.Bulk(100))
		_, err := r.a.replicator.find("data").restores.restoreForCaller(r.Context(), api.VolumeRestore{ID: "1", Volumes: []string{"data"}, Snapshot: good})
		if must(t, err); r.a.read("data") != "good" || r.a.quota() != 100<<20 {
			t.Errorf("it has %q, and a quota of %d", r.a.read("data"), r.a.quota())
		}
	})
}

func TestQuotasAreOnOnlyNearTheLimit(t *testing.T) {
	withRig(t, func(r *rig) {
		r.tell(limitTo(10_000))
		for _, step := range []struct {
			mib int
			on  bool
		}{{1, false}, {7900, false}, {8000, true}, {7900, true}, {7000, false}, {10_000, true}} {
			r.replicate(hostsim.Bulk(step.mib))
			if r.pass(12 * time.Second); r.a.quota() > 0 != step.on || r.a.report("data").AtLimit != (step.mib == 10_000) {
				t.Errorf("with %d MiB: quota %d, report %v", step.mib, r.a.quota(), r.a.report("data"))
			}
		}
	})
}

func TestTheLimitHoldsWhileTheKernelCounts(t *testing.T) {
	withRig(t, func(r *rig) {
		r.a.Counting.Store(true)
		r.tell(limitTo(100))
		r.replicate(hostsim.Bulk(150))
		r.until("all writes are refused", func() bool { return r.a.quota() == 1 && r.a.report("data").AtLimit })
		must(t, os.Remove(r.a.file("data")))
		r.until("a deletion ends that", func() bool { return r.a.quota() == 100<<20 })
	})
}

func TestALimitThatIsNotEnforcedIsReported(t *testing.T) {
	withRig(t, func(r *rig) {
		r.a.Inject(func(operation, _ string) error {
			if operation == "Limit" {
				return errors.New("no quotas here")
			}
			return nil
		})
		r.tell(limitTo(100))
		r.await(r.a, "the cause is named", func(c *registry.DatasetReplica) bool { return strings.Contains(c.LimitProblem, "no quotas here") })
		r.a.Inject(nil)
		r.await(r.a, "it is tried again", func(c *registry.DatasetReplica) bool { return c.LimitProblem == "" && r.a.quota() > 0 })
	})
}

func TestNothingIsMeasuredWithoutNeed(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		var calls atomic.Int32
		r.a.Inject(func(operation, _ string) error {
			if operation == "Limit" || operation == "Measure" || operation == "LongPaths" {
				calls.Add(1)
			}
			return nil
		})
		r.replicate("two")
		if r.pass(time.Minute); calls.Load() > 0 {
			t.Errorf("%d calls without a limit", calls.Load())
		}
		r.tell(limitTo(10_000))
		calls.Store(0)
		if r.pass(time.Minute); calls.Load() > 0 {
			t.Errorf("%d calls for an idle volume", calls.Load())
		}
	})
}
