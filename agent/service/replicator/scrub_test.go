package replicator

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// damageData damages the file of the present data, in all snapshots that share it.
func (m *rigMachine) damageData() {
	m.rig.pass(5 * time.Second)
	d := m.data()
	d.mu.Lock()
	defer d.mu.Unlock()
	m.Damage(d.path(d.newest()) + "/data/file")
}

func (m *rigMachine) scrubNow() api.CopyScrub {
	m.rig.Helper()
	m.rig.pass(time.Millisecond)
	found, err := m.data().scrubber.scrubForCaller(m.ctx, api.ScrubRequest{ID: time.Now().String()})
	must(m.rig.T, err)
	return found
}

func (m *rigMachine) mustBeIntact() {
	m.rig.Helper()
	if intact, err := m.replicator.host.Scrub(m.ctx, m.Store.Volumes().PoolDir()); !intact || err != nil {
		m.rig.Fatalf("the pool of %s is still damaged (%v): %v", m.ID, err, m.report("data"))
	}
}

func isUndamaged(c *registry.DatasetReplica) bool {
	return c.Damage == "" && len(c.DamagedSnapshots) == 0
}

func TestDamagedStandbyGetsANewCopy(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("zero")
		r.a.takeManual("one")
		shared := r.a.takeManual("two")
		r.b.damageData()
		if found := r.b.scrubNow(); found.Damage != `"data/file"` || !slices.Equal(found.DamagedSnapshots, []string{shared.String()}) {
			r.Fatalf("found %+v", found)
		}
		r.b.keepsSnapshots("one two")
		r.b.mustBeIntact()
		if c := r.b.report("data"); !isUndamaged(c) || len(c.Kept) > 0 || r.b.newest("data", "data") != "two" {
			r.Errorf("the standby reports %v", c)
		}
	})
}

func TestDamagedCopyStaysUntilTheNewOneIsWhole(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.b.damageData()
		r.b.failAt("Received", "")
		r.b.scrubNow()
		r.await(r.a, "the new copy fails", func(c *registry.DatasetReplica) bool { return c.StandbyProblems["b"] != "" })
		r.a.PowerCut()
		r.b.PowerCut()
		r.b.start()
		if r.elect(r.b); r.b.read("data") != "one" || r.b.report("data").Damage == "" {
			r.Errorf("the last copy has %q, and reports %v", r.b.read("data"), r.b.report("data"))
		}
	})
}

func TestDamagedSnapshotIsSentAgain(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("zero")
		s := r.a.takeManual("one")
		for _, text := range strings.Fields("a b c d") {
			r.replicate(text)
		}
		r.b.Damage(r.b.data().historyPath(s) + "/data/file")
		if found := r.b.scrubNow(); found.Damage != "" || len(found.DamagedSnapshots) != 1 {
			r.Fatalf("found %+v", found)
		}
		r.b.keepsSnapshots("one")
		r.b.mustBeIntact()
		r.await(r.b, "the report ends", isUndamaged)
	})
}

func TestDamagedPrimaryIsNamedAndRenewedAsAStandby(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("zero")
		r.a.takeManual("one")
		r.a.damageData()
		r.a.scrubNow()
		r.await(r.a, "it is named", func(c *registry.DatasetReplica) bool { return c.Damage != "" })
		r.b.keepsSnapshots("one")
		r.elect(r.b)
		r.await(r.a, "it gets a new copy", isUndamaged)
		r.a.mustBeIntact()
	})
}

func TestScrubNoticesThatAFileWasReplaced(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.a.damageData()
		before := r.a.scrubNow()
		r.replicate("two")
		if after := r.a.scrubNow(); before.Damage == "" || after.Damage != "" {
			r.Errorf("found %+v, and then %+v", before, after)
		}
	})
}

func TestMoveWaitsUntilADamagedSuccessorIsRenewed(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.b.damageData()
		r.tell(func(o *registry.Dataset) { o.Successor = "b" })
		r.await(r.a, "the move goes on", func(c *registry.DatasetReplica) bool { return c.CaughtUp == "b" })
		r.b.mustBeIntact()
	})
}

type endlessVerify struct{ host.Storage }

func (endlessVerify) Verify(ctx context.Context, _ string) (string, error) {
	<-ctx.Done()
	return "", ctx.Err()
}

func TestMoveDoesNotWaitForTheCheckOfALargeCopy(t *testing.T) {
	withRig(t, func(r *rig) {
		r.b.replicator.host.Storage = endlessVerify{r.b.replicator.host.Storage}
		r.replicate("one")
		r.tell(func(o *registry.Dataset) { o.Successor = "b" })
		if r.pass(2 * successorCheckMax); r.a.report("data").CaughtUp != "b" {
			r.Errorf("the holder reports %v", r.a.report("data"))
		}
	})
}

//test:slow it waits for scrubs
func TestPoolIsScrubbedOnceAWeekForAllDatasets(t *testing.T) {
	withRig(t, func(r *rig) {
		r.orders["other"] = &registry.Dataset{Volumes: []string{"other"}, Copies: 1, Term: &registry.Term{Epoch: 1, Count: 1}, Primary: "b"}
		var scrubs atomic.Int32
		r.b.Inject(func(operation, _ string) error {
			if operation == "Scrub" {
				scrubs.Add(1)
			}
			return nil
		})
		r.replicate("one")
		r.b.damageData()
		r.a.PowerCut()
		for _, off := range []time.Duration{scrubEvery, time.Hour} {
			r.b.PowerCut()
			r.pass(off)
			r.b.start()
			r.pass(time.Minute)
			if scrubs.Load() != 1 || r.b.report("data").Damage == "" || !isUndamaged(r.b.report("other")) {
				r.Fatalf("%d scrubs have found %v and %v", scrubs.Load(), r.b.report("data"), r.b.report("other"))
			}
		}
	})
}

func TestFailedScrubIsReportedAndRepeated(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.a.PowerCut()
		r.b.failAt("Scrub", "")
		if _, err := r.b.data().scrubber.scrubForCaller(r.b.ctx, api.ScrubRequest{ID: "1"}); err == nil {
			r.Fatal("the caller is not told")
		}
		r.await(r.b, "it is reported", func(c *registry.DatasetReplica) bool { return c.ScrubProblem != "" && isUndamaged(c) })
		r.b.Inject(nil)
		r.pass(scrubRetry)
		r.await(r.b, "it is repeated", func(c *registry.DatasetReplica) bool { return c.ScrubProblem == "" })
	})
}
