package replicator

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
)

// beforeRestore leaves "two" in both volumes, and returns the request that brings "one" back.
func beforeRestore(r *rig) api.VolumeRestore {
	volumes := []string{"data", "wal"}
	r.orders["data"].Volumes = volumes
	r.replicate("one")
	r.a.write("wal", "one")
	s, err := r.a.replicator.find("data").history.takeForCaller(r.a.ctx, api.SnapshotRequest{})
	must(r.T, err)
	r.a.write("wal", "two")
	r.replicate("two")
	r.pass(time.Minute) // the standby gets the snapshot
	return api.VolumeRestore{ID: "op-1/0/1", Volumes: volumes, Snapshot: s.String()}
}

func (m *rigMachine) restore(in api.VolumeRestore) (api.VolumeRestored, error) {
	must(m.rig.T, m.Store.VolumeLocks().Lock("op-1", in.Volumes))
	defer m.enter()()
	return m.replicator.find("data").restores.restoreForCaller(m.ctx, in)
}

func (m *rigMachine) revert(in api.VolumeRestore) (api.VolumeRestored, error) {
	defer m.enter()()
	return m.replicator.find("data").restores.revertForCaller(m.ctx, in)
}

func (m *rigMachine) bothHave(text string) {
	m.rig.Helper()
	if data, wal := m.read("data"), m.read("wal"); data != text || wal != text || text == "" {
		m.rig.Fatalf("%s has %q and %q, want %q in both", m.ID, data, wal, text)
	}
}

func TestInterruptedRestoreIsWholeAndCanBeRepeated(t *testing.T) {
	atEachStep(t, func(r *rig, interrupt func(*rigMachine, func())) {
		in := beforeRestore(r)
		interrupt(r.a, func() { _, _ = r.a.restore(in) })
		must(r.T, r.a.Store.VolumeLocks().Unlock("op-1"))
		if r.a.read("data") != r.a.read("wal") && r.a.Store.VolumeLocks().CheckUnlocked("wal") == nil {
			r.Error("a container could start on half a restore")
		}
		r.a.start()
		r.until("it serves", func() bool { return r.a.serves("data") })
		r.a.bothHave(r.a.read("data"))

		_, err := r.a.restore(in)
		must(r.T, err)
		r.a.bothHave("one")
		r.pass(time.Second)
		_, err = r.a.revert(in) // so the state before is not that of the first attempt's result
		must(r.T, err)
		r.a.bothHave("two")
	})
}

func TestNextPrimaryFinishesOrUndoesARestore(t *testing.T) {
	atEachStep(t, func(r *rig, interrupt func(*rigMachine, func())) {
		in := beforeRestore(r)
		interrupt(r.a, func() { _, _ = r.a.restore(in) })
		r.elect(r.b)
		r.b.bothHave(r.b.read("data"))
		_, err := r.b.restore(in)
		must(r.T, err)
		r.b.bothHave("one")
	})
}

func TestRestoreThatFailsHalfwayReachesAStandbyWhole(t *testing.T) {
	withRig(t, func(r *rig) {
		in := beforeRestore(r)
		r.a.Inject(func(operation, _ string) error {
			if operation == "SyncDir" && r.a.read("data") == "one" {
				return errors.New("input/output error")
			}
			return nil
		})
		if _, err := r.a.restore(in); err == nil || r.a.read("wal") != "two" {
			r.Fatalf("the fault has missed: %v", err)
		}
		r.a.Inject(nil)
		r.until("the standby has that state", func() bool { return r.b.newest("data", "data") == "one" })
		r.a.PowerCut()
		r.elect(r.b)
		r.b.bothHave("one")
	})
}

func TestLateRestoreChangesNothing(t *testing.T) {
	for name, overtake := range map[string]func(*rig, api.VolumeRestore) error{
		"without a lock": func(*rig, api.VolumeRestore) error { return nil },
		"after its undoing": func(r *rig, in api.VolumeRestore) error {
			_, err := r.a.revert(in)
			return errors.Join(err, r.a.Store.VolumeLocks().Lock("op-1", in.Volumes))
		},
		"after the unit has gone on": func(r *rig, in api.VolumeRestore) error {
			_, err := r.a.restore(in)
			r.a.write("data", "two")
			r.a.write("wal", "two")
			return err
		},
		"under a container": func(r *rig, in api.VolumeRestore) error {
			r.a.runContainer("wal")
			return r.a.Store.VolumeLocks().Lock("op-1", in.Volumes)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(r *rig) {
				in := beforeRestore(r)
				must(r.T, overtake(r, in))
				r.pass(time.Second)
				in.ID = "op-1/0/2"
				_, _ = r.a.replicator.find("data").restores.restoreForCaller(r.a.ctx, in)
				r.a.bothHave("two")
			})
		})
	}
}

func TestRestoreAheadOfItsOrderIsTriedAgain(t *testing.T) {
	withRig(t, func(r *rig) {
		in := beforeRestore(r)
		if _, err := r.b.restore(in); api.ExitCode(err) != api.ExitNoAnswer {
			r.Errorf("a standby answers %v", err)
		}
		r.a.PowerCut()
		r.elect(r.b)
		r.tell(func(o *registry.Dataset) { o.Successor = "a" }) // a drain that makes no progress must not hold it up
		_, err := r.b.restore(in)
		must(r.T, err)
		r.b.bothHave("one")
	})
}

func TestUndoneRestoreOfABackupLeavesItsSeries(t *testing.T) {
	withRig(t, func(r *rig) {
		in, d := beforeRestore(r), r.a.replicator.find("data")
		in.Volumes = in.Volumes[:1]
		must(r.T, r.a.Store.VolumeLocks().Lock("op-1", in.Volumes))
		_, err := d.restores.restore(replacement{source: d.historyDir() + "/" + in.Snapshot, volumes: in.Volumes, backupHistories: map[string]string{"data": "SERIES"},
			receipt: receipt{Operation: "op-1", Backup: api.VolumeBackup{ID: "abc"}}})
		must(r.T, err)
		again, err := d.downloads.swapForCaller(r.a.ctx, volumecalls.Download{Attempt: in.ID, Backups: []volumecalls.Backup{{Volume: "data", Of: "data"}}})
		if series, _ := d.backupHistory("data"); err != nil || again.Kept == "" || series != "SERIES" {
			r.Fatalf("repeated, it answers %v, %v; the series is %q", again, err, series)
		}
		r.pass(time.Second)
		_, err = r.a.revert(in)
		must(r.T, err)
		if series, err := os.ReadFile(d.historyFile("data")); err == nil {
			r.Errorf("the former content would continue the series %q", series)
		}
	})
}
