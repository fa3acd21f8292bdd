package replicator

import (
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/agent/service/replicator/hostsim"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// snapshotNow takes a manual snapshot, or that of a release.
func (m *rigMachine) snapshotNow(dataset, release string) string {
	m.rig.Helper()
	m.rig.pass(time.Second)
	s, err := m.replicator.find(dataset).history.takeForCaller(m.rig.Context(), api.SnapshotRequest{Release: release})
	must(m.rig.T, err)
	return s.String()
}

func (m *rigMachine) holdsSnapshot(dataset, name string) bool {
	return exists(m.Store.Path("pool", dataset, "history", name))
}

// bury returns an expendable snapshot that alone has so many MiB.
func (m *rigMachine) bury(dataset string, mib int) string {
	m.write(dataset, hostsim.Bulk(mib))
	name := m.snapshotNow(dataset, "old")
	m.write(dataset, "small")
	m.snapshotNow(dataset, "new")
	return name
}

func TestTheLargestUsersSnapshotsGoFirst(t *testing.T) {
	withRig(t, func(r *rig) {
		r.orders["logs"] = proto.CloneOf(r.orders["data"])
		r.orders["logs"].Volumes = []string{"logs"}
		r.replicate("one")
		r.a.write("logs", hostsim.Bulk(200))
		manual := r.a.snapshotNow("logs", "")
		ofData, older, newer := r.a.bury("data", 100), r.a.bury("logs", 900), r.a.bury("logs", 50)
		r.pass(10 * time.Second)
		sizes, err := r.a.replicator.find("logs").sizesForCaller(r.Context(), api.None{})
		if must(t, err); sizes.OwnBytes[older] != 900<<20 || sizes.SnapshotBytes>>20 != 1150 || sizes.DataBytes>>20 != 0 {
			t.Errorf("sizes: %+v", sizes)
		}

		r.a.Resize(1300 << 20)
		r.until("the large snapshot is deleted", func() bool { return !r.a.holdsSnapshot("logs", older) })
		r.pass(time.Minute)
		if !r.a.holdsSnapshot("logs", newer) || !r.a.holdsSnapshot("data", ofData) {
			t.Error("more snapshots were deleted than needed")
		}
		if got := r.a.report("logs").Pressure; !strings.Contains(got, "1.1 GiB for snapshots; automatic snapshots deleted") {
			t.Errorf("the largest user reports %q", got)
		}
		if got := r.a.report("data"); got.Pressure+got.Problem != "" {
			t.Errorf("its neighbour reports %v", got)
		}

		r.a.Resize(0)
		if r.pass(time.Minute); r.a.holdsSnapshot("data", ofData) || !r.a.holdsSnapshot("logs", manual) {
			t.Error("a pool that stays full must give up automatic snapshots, and no others")
		}
		r.a.Resize(hostsim.SizeBytes)
		r.until("the report ends", func() bool { return r.a.report("logs").Pressure == "" })
	})
}

func TestImagesGiveWayBeforeSnapshots(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		buried := r.a.bury("data", 900)
		r.pass(10 * time.Second)
		r.a.ImageBytes.Store(1 << 30)
		r.a.Resize(1000 << 20)
		r.pass(time.Minute)
		if !r.a.holdsSnapshot("data", buried) || r.a.report("data").Pressure != "" {
			t.Errorf("the pool is short of room: %q", r.a.report("data").Pressure)
		}
	})
}

func TestAStandbyDoesNotFetchWhatItHasThinned(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		large := r.a.bury("data", 900)
		r.until("the standby has it", func() bool { return r.b.holdsSnapshot("data", large) })
		r.replicate("two")
		r.b.Resize(1300 << 20)
		r.until("it deletes it", func() bool { return !r.b.holdsSnapshot("data", large) })
		var streams atomic.Int32
		r.a.Inject(func(operation, path string) error {
			if operation == "Send" && strings.HasSuffix(path, large) {
				streams.Add(1)
			}
			return nil
		})
		later := r.a.bury("data", 20)
		if r.pass(5 * time.Minute); streams.Load() > 0 || r.b.report("data").Pressure == "" {
			t.Errorf("it was sent %d times; the standby reports %v", streams.Load(), r.b.report("data"))
		}
		if !r.b.holdsSnapshot("data", later) {
			t.Error("a later snapshot that fits was not sent")
		}
		r.b.Resize(hostsim.SizeBytes)
		r.until("with room, it returns", func() bool { return r.b.holdsSnapshot("data", large) })
	})
}

func TestADeletionReachesAFullStandby(t *testing.T) {
	for _, restart := range []bool{false, true} {
		withRig(t, func(r *rig) {
			r.replicate(hostsim.Bulk(900))
			r.a.Resize(1100 << 20)
			r.b.Resize(1100 << 20)
			r.pass(5 * time.Second)
			must(t, r.a.Write(r.a.file("data")+"2", hostsim.Bulk(10), true))
			if restart {
				r.a.Crash()
				r.a.start()
			}
			if r.pass(3 * time.Minute); !strings.Contains(r.a.report("data").StandbyProblems["b"], "is full") {
				t.Fatalf("a full standby takes more: %v", r.a.report("data"))
			}
			r.replicate("emptied")
			r.until("both have room", func() bool { return r.a.report("data").Problem+r.b.report("data").Problem == "" })
		})
	}
}

func TestALostStandbyDoesNotKeepThePoolFull(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate(hostsim.Bulk(900))
		r.b.cut.Store(true)
		r.a.Resize(1000 << 20)
		r.a.write("data", "emptied")
		r.await(r.a, "it is full", func(c *registry.DatasetReplica) bool { return c.Problem != "" })
		r.await(r.a, "it has room", func(c *registry.DatasetReplica) bool { return c.Problem == "" })
		r.b.cut.Store(false)
		r.replicate("again")
		if r.pass(5 * time.Second); len(r.b.report("data").Kept) > 0 {
			t.Errorf("the standby keeps its old state: %v", r.b.report("data"))
		}
	})
}

func TestReplicationGoesOnWithoutALongPath(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		long := r.a.Store.Volumes().Dir("data") + "/" + hostsim.LongName
		must(t, r.a.Write(long, "deep", true))
		r.replicate("two")
		r.await(r.a, "it is named", func(c *registry.DatasetReplica) bool {
			return len(c.LeftOut) == 1 && strings.Contains(c.LeftOut[0], "data/"+hostsim.LongName)
		})
		r.replicate("three")
		r.pass(5 * time.Second)
		r.a.Inject(func(operation, _ string) error {
			if operation == "SnapshotShort" {
				t.Error("an idle volume gets a snapshot")
			}
			return nil
		})
		r.tell(func(o *registry.Dataset) { o.Successor = "b" })
		if r.pass(time.Minute); r.a.report("data").CaughtUp != "" {
			t.Error("a move would leave the file behind")
		}
		r.a.Inject(nil)
		must(t, os.Rename(long, r.a.file("data")))
		r.await(r.a, "it may move", func(c *registry.DatasetReplica) bool { return c.CaughtUp == "b" && len(c.LeftOut) == 0 })
		r.until("the file is replicated", func() bool { return r.b.newest("data", "data") == "deep" })
	})
}

func TestAFormerPrimaryKeepsItsLongPaths(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		must(t, r.a.Write(r.a.Store.Volumes().Dir("data")+"/"+hostsim.LongName, "deep", true))
		r.replicate("two")
		r.pass(5 * time.Second)
		r.elect(r.b)
		r.await(r.a, "the file is kept", func(c *registry.DatasetReplica) bool {
			return len(c.Kept) == 1 && exists(c.Kept[0]+"/data/"+hostsim.LongName)
		})
	})
}
