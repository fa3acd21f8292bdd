package operation

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
)

// ofBoth is ofRows with wal as a second part.
func ofBoth(kind registry.OperationKind) *registry.Operation {
	o := ofRows(kind)
	o.Parts = append(o.Parts, &registry.OperationPart{Volumes: []string{"wal"}, Machine: "a"})
	return o
}

// replicate gives each volume a dataset on a, whose standby b passes no barrier.
func (b bench) replicate(volumes ...string) {
	for _, name := range volumes {
		b.put(registry.DatasetKey(name), &registry.Dataset{Volumes: []string{name}, Primary: "a", Standbys: []string{"b"}})
	}
}

// answers lets all tasks succeed up to one, which gets a result.
func (b bench) answers(task Task, r Result) *registry.Operation {
	b.Helper()
	for range 100 {
		p := b.now()
		o := volumestatus.Operation(p.View, "op-1")
		switch step := Plan(p, o, Elapsed{}); step.Task {
		case task:
			b.commit(Record(p, o, task, r), nil)
			return volumestatus.Operation(b.now().View, "op-1")
		case Task{}:
			b.commit(step, nil)
		default:
			b.commit(Record(p, o, step.Task, Result{Kept: "before"}), nil)
		}
	}
	b.Fatalf("want the task %v: %v", task, volumestatus.Operation(b.now().View, "op-1"))
	return nil
}

func TestRestoreGoesOnWithoutTheLockOfAStandby(t *testing.T) {
	b, lock, refusal := newBench(t), Task{Verb: LockVolumes, Machine: "b"}, errors.New("read-only file system")
	b.replicate("rows")
	b.commit(Begin(b.now(), ofRows(Restore)))
	if o := b.answers(lock, Result{Err: refusal}); o.Phase != Prepare || o.Waits == "" {
		t.Fatalf("it does not try again while the units run: %v", o)
	}
	b.answers(lock, Result{Err: refusal, Failing: Timeout})
	if o := b.waitsIn(Act, 0); !o.Parts[0].Done || !strings.Contains(strings.Join(o.Notes, ""), refusal.Error()) {
		t.Fatalf("it does not go on with a note: %v", o)
	}

	b.put(registry.DatasetKey("rows"), &registry.Dataset{Volumes: []string{"rows"}, Primary: "b", Term: &registry.Term{Count: 2}})
	if o := b.answers(lock, Result{Err: refusal}); o.Phase != Undo {
		t.Errorf("it goes on without the lock of the next holder: %v", o)
	}
}

func TestMoveNeedsBothLocks(t *testing.T) {
	for _, m := range []string{"a", "b"} {
		b := newBench(t)
		b.commit(Begin(b.now(), ofRows(Move)))
		if o := b.answers(Task{Verb: LockVolumes, Machine: m}, Result{Err: errors.New("no")}); o.Failure != "no" {
			t.Errorf("without that of %s: %v", m, o)
		}
	}
}

// The standby of a large volume needs longer than units take to stop.
func TestSlowStandbyUndoesNoRestore(t *testing.T) {
	b := newBench(t)
	b.replicate("rows", "wal")
	b.commit(Begin(b.now(), ofBoth(Restore)))
	b.waitsIn(Act, 0)
	b.waitsIn(Act, time.Hour)
	if o := b.waitsIn(Ended, time.Hour); o.Failure != "" || len(o.Notes) != 2 || b.db().Target != registry.Target_LAUNCHED {
		t.Errorf("the unit is %v, after %v", b.db(), o)
	}
}

// A task is carried out only if Plan also gives it without any elapsed time.
func TestSlowStandbyHoldsUpNoUndo(t *testing.T) {
	b := newBench(t)
	b.replicate("rows", "wal")
	b.commit(Begin(b.now(), ofBoth(Restore)))
	o := b.waitsIn(Act, 0)
	b.commit(Cancel(b.now(), o, "ada", false))
	b.waitsIn(Undo, 0)
	if o = b.waitsIn(Undo, time.Hour); !o.Parts[1].Undone {
		t.Fatalf("the second volume is never asked about: %v", o)
	}
	b.waitsIn(Ended, time.Hour)
}

// Volumes are often moved because their machine is failing.
func TestFailedMoveKeepsTheLastCopy(t *testing.T) {
	for _, returns := range []bool{true, false} {
		b := newBench(t)
		b.put(registry.VolumeKey("a", "rows"), &registry.Volume{})
		b.commit(Begin(b.now(), ofBoth(Move)))
		b.answers(Task{Verb: CopyVolume, Machine: "b"}, Result{})
		b.put(registry.VolumeKey("b", "rows"), &registry.Volume{})
		b.remove(registry.AliveKey("a"))
		o := b.waitsIn(Ended, 0)
		if len(o.Spares) != 1 || o.Spares[0].Volume != "rows" {
			t.Fatalf("want the whole copy kept, and the partial one deleted: %v", o)
		}
		if returns {
			b.put(registry.AliveKey("a"), &registry.Alive{})
			b.answers(Task{Verb: DiscardCopy, Machine: "b"}, Result{})
			continue
		}
		b.remove(registry.MachineKey("a"))
		b.commit(Plan(b.now(), o, Elapsed{}), nil)
		if all := volumestatus.VolumesOf(b.now()).List("rows"); len(all) != 1 || all[0].Machine != "b" {
			t.Errorf("after the source's removal: %+v", all)
		}
	}
}
