package replicator

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/volume/history"
)

// loseSnapshots deletes the snapshots of the rounds, as someone who needs space might.
func (m *rigMachine) loseSnapshots() {
	m.rig.pass(time.Minute)
	paths, _ := filepath.Glob(m.data().snapshotDir() + "/*")
	must(m.rig.T, m.replicator.host.Delete(paths...))
}

func beginNextElection(o *registry.Dataset) {
	o.Term.Count++
	o.Phase = registry.DatasetPhase_DATASET_ELECTING
}

func TestIdleStandbyWhoseCopyWasDeletedGetsANewOne(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.b.loseSnapshots()
		r.until("it has a copy again", func() bool { return r.b.newest("data", "data") == "one" })
	})
}

func TestPrimaryWhoseParentWasDeletedSendsAll(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.a.loseSnapshots()
		r.replicate("two")
		r.await(r.a, "no problem stays", func(c *registry.DatasetReplica) bool { return len(c.StandbyProblems) == 0 && c.SetBack == nil })
	})
}

func TestDroppedCopyStaysDuringAnElection(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.b.PowerCut()
		r.tell(func(o *registry.Dataset) { o.Standbys, o.Dropped = []string{"c"}, []string{"b"} })
		r.replicate("two")
		r.a.PowerCut()
		r.c.PowerCut()
		r.tell(beginNextElection)
		r.b.start()
		if r.pass(time.Minute); r.b.newest("data", "data") != "one" {
			r.Fatalf("what may be the last copy is gone: %v", r.b.report("data"))
		}
		r.c.start()
		r.elect(r.c)
		r.await(r.b, "it is deleted once there is a holder", func(c *registry.DatasetReplica) bool { return !c.HasData() })
	})
}

func TestRequestThatWaitedInAStalledStandbyIsNoNews(t *testing.T) {
	withRig(t, func(r *rig) {
		const stall = 10 * time.Minute
		r.replicate("one")
		r.pass(time.Minute)
		d := r.b.data()
		r.b.Freeze(stall)
		r.a.write("data", "two")
		r.pass(stall - time.Second)
		r.a.PowerCut()
		r.pass(time.Second + 10*time.Millisecond)
		d.mu.Lock()
		d.receiver.answer(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/?current="+d.newest().String(), nil))
		d.mu.Unlock()
		r.tell(beginNextElection)
		if c := r.await(r.b, "it votes", (*registry.DatasetReplica).HasData); c.BehindMs < stall.Milliseconds() {
			r.Errorf("its copy counts as %d ms old", c.BehindMs)
		}
	})
}

func TestMergeKeepsASnapshotWithTheNameOfADeletedOne(t *testing.T) {
	withRig(t, func(r *rig) {
		r.apart()
		s := r.a.takeManual("data")
		_, err := r.a.replicator.find("wal").history.takeForCaller(r.Context(), api.SnapshotRequest{})
		must(t, err)
		r.a.deleteSnapshot(s)
		r.pass(time.Minute)
		r.tell(orderJoin)
		r.stages("notes", "wal")
		r.tell(r.commitJoin)
		r.finishJoin()
		r.pass(2 * offerEvery)
		for _, m := range []*rigMachine{r.a, r.b} {
			if has := m.listed().ByVolume["wal"]; !slices.ContainsFunc(has, func(s history.Snapshot) bool { return s.Kind == history.Manual }) {
				r.Errorf("%s has only %v", m.ID, has)
			}
		}
	})
}

func TestLostAcknowledgementStopsNoReplication(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.pass(time.Minute)
		r.b.Inject(func(operation, _ string) error {
			if operation == "Received" {
				r.a.Kill()
			}
			return nil
		})
		r.a.write("data", "two")
		r.until("the standby has it", func() bool { return r.b.newest("data", "data") == "two" })
		r.b.Inject(nil)
		r.a.PowerCut()
		r.a.start()
		if r.replicate("three"); len(r.b.report("data").Kept) > 0 {
			r.Errorf("the standby reports %v", r.b.report("data"))
		}
	})
}

func TestStandbyThatWasShutDownIsInSyncOnlyWithWhatItMissed(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		<-r.b.Stop()
		r.a.write("data", "two")
		r.pass(2 * time.Minute)
		r.b.start()
		r.await(r.a, "it is in sync", func(c *registry.DatasetReplica) bool { return len(c.InSync) == 1 })
		if got := r.b.newest("data", "data"); got != "two" {
			r.Errorf("it has %q", got)
		}
	})
}

func TestNewStandbyGetsSnapshotsFromAWrongClock(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("zero")
		r.a.takeManual("present")
		d := r.a.data()
		for text, years := range map[string]int{"past": -17, "future": 17} {
			r.a.write("data", text)
			must(t, d.host.Snapshot(d.live(), d.historyPath(history.Snapshot{Taken: time.Now().AddDate(years, 0, 0), Kind: history.Manual})))
		}
		r.tell(addStandbyC)
		r.c.getsSnapshots("past present future")
	})
}

func TestRestoredVolumeReplicatesInBothDirections(t *testing.T) {
	withRig(t, func(r *rig) {
		_, err := r.a.restore(beforeRestore(r))
		must(t, err)
		for _, m := range []*rigMachine{r.b, r.a, r.b} {
			r.pass(time.Minute)
			r.elect(m)
			m.bothHave("one")
			if kept, _ := os.ReadDir(m.data().keptDir()); len(kept) > 0 {
				r.Errorf("%s keeps %v", m.ID, kept)
			}
		}
	})
}

func TestHealthyPrimaryRenewsItsWordSeldomAndInTime(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		seen := map[time.Time]bool{}
		for range 300 {
			r.pass(time.Second)
			reports, _ := r.a.replicator.allReports()
			until := reports["data"].InSyncUntil
			if seen[until] = true; time.Until(until) < fenceMargin || time.Until(until) > time.Minute || len(seen) > 15 {
				r.Fatalf("its report %d holds for %v", len(seen), time.Until(until))
			}
		}
	})
}
