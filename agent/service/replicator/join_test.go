package replicator

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/volume/history"
)

// apart gives a the datasets "data" and "wal", with b as their standby, and the plain volume "notes".
func (r *rig) apart() {
	wal := proto.CloneOf(r.orders["data"])
	wal.Volumes, r.orders["wal"] = []string{"wal"}, wal
	r.replicate("data")
	wal.Started = true
	r.a.write("wal", "wal")
	r.a.write("notes", "notes")
	r.until("b has wal", func() bool { return r.b.newest("wal", "wal") == "wal" })
}

func orderJoin(o *registry.Dataset) {
	o.Joining, o.Apart = []string{"notes", "wal"}, map[string]string{"notes": "", "wal": "wal"}
}

func callOffJoin(o *registry.Dataset) { o.Joining = nil }

func (r *rig) stages(volumes ...string) {
	r.Helper()
	r.await(r.a, "the volumes are staged", func(c *registry.DatasetReplica) bool { return slices.Equal(c.Staged, volumes) })
}

func (r *rig) commitJoin(o *registry.Dataset) {
	o.Volumes, o.Joining, o.Apart, o.Sources = []string{"data", "notes", "wal"}, nil, nil, map[string]string{"wal": "wal"}
	r.orders["wal"].Volumes, r.orders["wal"].Phase = nil, registry.DatasetPhase_DATASET_ELECTING
}

// finishJoin removes the source when the leader would.
func (r *rig) finishJoin() {
	r.Helper()
	for _, m := range []*rigMachine{r.a, r.b} {
		r.await(m, "it has all", func(c *registry.DatasetReplica) bool { return len(c.Inherited) == 1 && len(c.Missing) == 0 })
	}
	r.tell(func(o *registry.Dataset) { o.Sources, r.orders["wal"].Removed = nil, true })
	r.until("the source is gone", func() bool { return !exists(r.a.Store.Path("pool", "wal")) && !exists(r.b.Store.Path("pool", "wal")) })
}

// offers waits until units would find each volume with its name as its text.
func (m *rigMachine) offers(volumes ...string) {
	m.rig.Helper()
	for _, volume := range volumes {
		m.rig.until(m.ID+" offers "+volume, func() bool { return m.read(volume) == volume })
	}
}

func TestVolumeJoinsOnlyWithoutItsContainer(t *testing.T) {
	withRig(t, func(r *rig) {
		r.apart()
		r.a.runContainer("data", "wal")
		r.tell(orderJoin)
		r.stages("notes")
		if _, err := r.a.Store.Volumes().Ensure("notes"); err == nil {
			r.Error("a container can start on a staged volume")
		}
		r.a.write("wal", "later")
		r.until("its own dataset goes on", func() bool { return r.b.newest("wal", "wal") == "later" })
		r.replicate("so does the other")
		r.a.runContainer("data") // a timer's job has ended
		r.stages("notes", "wal")
	})
}

//test:slow it interrupts each operation on the storage
func TestInterruptedJoinLosesNothing(t *testing.T) {
	for _, phase := range []string{"stage", "commit", "commit on the standby"} {
		t.Run(phase, func(t *testing.T) {
			atEachStep(t, func(r *rig, interrupt func(*rigMachine, func())) {
				step := func(interrupted bool, change func(*registry.Dataset)) {
					m := r.a
					if strings.HasSuffix(phase, "standby") {
						m = r.b
					}
					if interrupted {
						interrupt(m, func() { r.tell(change) })
						m.start()
					}
					r.tell(change)
				}
				r.apart()
				step(phase == "stage", orderJoin)
				r.stages("notes", "wal")
				step(phase != "stage", r.commitJoin)
				r.a.offers("data", "notes", "wal")
				r.finishJoin()
				r.a.PowerCut()
				r.elect(r.b)
				r.b.offers("data", "notes", "wal")
			})
		})
	}
}

func TestJoinThatIsCalledOffLeavesNoOldCopy(t *testing.T) {
	atEachStep(t, func(r *rig, interrupt func(*rigMachine, func())) {
		r.apart()
		r.tell(orderJoin)
		r.stages("notes", "wal")
		interrupt(r.a, func() { r.tell(callOffJoin) })
		r.a.start()
		r.a.offers("notes", "wal")
		r.a.write("notes", "later")
		r.a.write("wal", "later")
		r.tell(orderJoin)
		r.stages("notes", "wal")
		r.tell(r.commitJoin)
		r.until("the later writes join", func() bool { return r.a.read("notes") == "later" && r.a.read("wal") == "later" })
	})
}

func TestFormerPrimaryGetsItsStagedPlainVolumeBack(t *testing.T) {
	withRig(t, func(r *rig) {
		r.apart()
		r.tell(orderJoin)
		r.stages("notes", "wal")
		r.a.PowerCut()
		r.tell(callOffJoin)
		r.elect(r.b)
		r.a.start()
		r.a.offers("notes", "wal")
	})
}

func TestFailoverInAJoinTakesTheFormerCopy(t *testing.T) {
	withRig(t, func(r *rig) {
		r.apart()
		r.a.cut.Store(true)
		r.tell(orderJoin)
		r.stages("notes", "wal")
		r.tell(r.commitJoin)
		r.a.PowerCut()
		r.tell(func(o *registry.Dataset) { o.Term.Count++; o.Phase = registry.DatasetPhase_DATASET_ELECTING })
		r.await(r.b, "it says what it lacks", func(c *registry.DatasetReplica) bool { return c.Partial && len(c.Missing) == 2 })
		r.elect(r.b)
		r.b.offers("data", "wal")
	})
}

func TestFailedStagingLeavesAllInService(t *testing.T) {
	for why, fault := range map[string]func(*rig) error{
		"no room":             func(*rig) error { return errors.New("no room") },
		"while it was copied": func(r *rig) error { return os.WriteFile(r.a.file("wal")+"2", []byte("of a job"), 0o600) },
	} {
		withRig(t, func(r *rig) {
			r.apart()
			r.a.Inject(func(operation, path string) error {
				if operation == "SyncFS" && strings.HasSuffix(path, comingPrefix+"wal") {
					return fault(r)
				}
				return nil
			})
			r.tell(orderJoin)
			r.await(r.a, why, func(c *registry.DatasetReplica) bool {
				return strings.Contains(c.JoinProblem, why) && len(c.Staged) == 1
			})
			r.a.offers("wal")
			if !r.a.serves("data") || !r.a.serves("wal") {
				r.Error("its units could not start")
			}
		})
	}
}

func TestMergedVolumesKeepTheirSnapshotsAndBackups(t *testing.T) {
	withRig(t, func(r *rig) {
		r.apart()
		data, wal := r.a.replicator.find("data"), r.a.replicator.find("wal")
		for range 10 { // as many as are kept, and with equal names
			for _, d := range []*dataset{data, wal} {
				_, err := d.history.takeForCaller(r.Context(), api.SnapshotRequest{Release: "r"})
				must(r.T, err)
			}
			r.pass(time.Second)
		}
		series, err := wal.backupHistory("wal")
		must(r.T, err)
		r.tell(orderJoin)
		r.stages("notes", "wal")
		r.tell(r.commitJoin)
		r.finishJoin()
		r.pass(time.Hour)
		if now, _ := data.backupHistory("wal"); now != series || now == "" {
			r.Errorf("its backups were of the series %q, and are now of %q", series, now)
		}
		for _, m := range []*rigMachine{r.a, r.b} {
			list, err := m.replicator.find("data").history.listHistory(r.Context(), api.None{})
			must(r.T, err)
			for _, volume := range []string{"data", "wal"} {
				if n := len(slices.DeleteFunc(list.ByVolume[volume], func(s history.Snapshot) bool { return s.Kind != history.Release })); n != 10 {
					r.Errorf("%s has %d of the 10 snapshots of %s", m.ID, n, volume)
				}
			}
		}
	})
}

func TestVolumeSplitsOff(t *testing.T) {
	withRig(t, func(r *rig) {
		side := proto.CloneOf(r.orders["data"])
		r.orders["data"].Volumes = []string{"data", "side"}
		r.a.write("side", "side")
		r.replicate("data")
		side.Volumes, side.Standbys, side.Joining, r.orders["side"] = nil, nil, []string{"side"}, side
		r.tell()
		r.until("it is staged", func() bool { return len(r.a.report("side").Staged) == 1 })
		side.Volumes, side.Standbys, side.Joining, side.Sources = []string{"side"}, []string{"c"}, nil, map[string]string{"side": "data"}
		r.tell(func(o *registry.Dataset) { o.Volumes = []string{"data"} })
		r.a.runContainer("side")
		r.until("its new standby has it", func() bool { return r.c.newest("side", "side") == "side" })
		r.tell(func(o *registry.Dataset) { o.Erased, side.Sources = []string{"side"}, nil })
		r.await(r.b, "the old standby has lost it", func(c *registry.DatasetReplica) bool { return len(c.Missing) == 1 })
		r.a.offers("data", "side")
		if exists(r.b.Store.Volumes().Entry("side")) {
			r.Error("the old standby still has its name")
		}
	})
}

func TestErasedVolumeStartsEmptyWithNewBackups(t *testing.T) {
	withRig(t, func(r *rig) {
		both := func(o *registry.Dataset) { o.Volumes, o.Erased = []string{"data", "media"}, nil }
		r.a.write("media", "media")
		r.tell(both)
		r.replicate("data")
		d := r.a.replicator.find("data")
		series, _ := d.backupHistory("media")
		r.tell(func(o *registry.Dataset) { o.Unused = []string{"media"} })
		if d.backups.needsBackups("media") || !d.backups.needsBackups("data") {
			r.Error("want backups of the used volume only")
		}
		r.tell(func(o *registry.Dataset) { o.Volumes = []string{"data"} }) // as in a restored record
		r.a.offers("media")
		r.a.runContainer("media")
		r.tell(func(o *registry.Dataset) { o.Erased = []string{"media", ".."} })
		r.await(r.a, "a container is in the way", func(c *registry.DatasetReplica) bool { return c.JoinProblem != "" })
		r.a.runContainer("data")
		r.until("it is gone", func() bool { return !exists(filepath.Join(d.live(), "media")) })
		r.tell(both)
		r.a.offers("data")
		if now, _ := d.backupHistory("media"); now == series || r.a.read("media") != "" {
			r.Errorf("the new volume has %q, and the series %q of %q", r.a.read("media"), now, series)
		}
	})
}
