package operation

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
)

// wantNote fails unless the operation has the note.
func (b bench) wantNote(text string) {
	b.Helper()
	if notes := volumestatus.Operation(b.now().View, "op-1").Notes; !slices.Contains(notes, text) {
		b.Errorf("got the notes %q, want %q", notes, text)
	}
}

func (b bench) giveUpLockOfB() {
	b.commit(Begin(b.now(), ofRows(Restore)))
	b.answers(Task{Verb: LockVolumes, Machine: "b"}, Result{Err: errors.New("no"), Failing: Timeout})
}

func TestLockStaysGivenUp(t *testing.T) {
	b := newBench(t)
	b.replicate("rows")
	b.giveUpLockOfB()
	b.wantNote("the standby b has not locked the volumes: no")
	b.put(registry.MachineKey("b"), &registry.Machine{Hostname: "new"})
	if b.waitsIn(Act, 0).Locks["b"] {
		t.Error("the renamed standby is asked again")
	}
}

func TestStandbyWithTheSameHostNameIsStillLocked(t *testing.T) {
	b := newBench(t)
	b.put(registry.MachineKey("c"), &registry.Machine{Hostname: "b"})
	b.put(registry.AliveKey("c"), &registry.Alive{})
	b.replicate("rows")
	b.changeRows(func(d *registry.Dataset) { d.Standbys = []string{"b", "c"} })
	b.giveUpLockOfB()
	if o := b.waitsIn(Act, 0); !o.Locks["c"] {
		t.Errorf("the second standby is not locked: %v", o)
	}
}

func TestWaitsThatWereGivenUpAreNotRepeated(t *testing.T) {
	b := newBench(t)
	b.replicate("rows", "wal")
	b.commit(Begin(b.now(), ofBoth(Restore)))
	givesUpIn := func(phase registry.OperationPhase, data string) {
		b.waitsIn(phase, 0)
		want := b.waitsIn(phase, time.Hour).Waits
		b.wantNote("the standbys of volume rows may still have the " + data + " data; see clusterctl volume list")
		if d := b.rows(); d.BarrierSkipped != d.BarrierAsked {
			t.Errorf("%v: a standby could take over with the %s data: %v", phase, data, d)
		}
		if got := b.waitsIn(phase, 0).Waits; got != want {
			t.Errorf("%v: got %q, want %q", phase, got, want)
		}
	}
	givesUpIn(Act, "earlier")
	b.commit(Cancel(b.now(), volumestatus.Operation(b.now().View, "op-1"), "ada", false))
	givesUpIn(Undo, "restored")
}

func TestWaitThatWasGivenUpStillHoldsBackAFailover(t *testing.T) {
	for name, change := range map[string]func(bench){
		"the dataset lacks the skipped barrier": func(b bench) {
			b.changeRows(func(d *registry.Dataset) { d.BarrierSkipped = 0 })
		},
		"a later primary repeats the restore": func(b bench) {
			b.changeRows(func(d *registry.Dataset) {
				d.Term = &registry.Term{Count: 2}
				d.BarrierPassed = d.BarrierAsked
			})
		},
	} {
		b := newBench(t)
		b.replicate("rows", "wal")
		b.commit(Begin(b.now(), ofBoth(Restore)))
		b.waitsIn(Act, 0)
		want := b.waitsIn(Act, time.Hour).Waits
		change(b)
		if got := b.waitsIn(Act, 0).Waits; got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
		if d := b.rows(); d.BarrierSkipped <= d.BarrierPassed || d.BarrierSkipped != d.BarrierAsked {
			t.Errorf("%s: a standby could take over with the earlier data: %v", name, d)
		}
	}
}

func TestDatasetIsAskedBackOnce(t *testing.T) {
	b := newBench(t)
	b.replicate("rows")
	b.commit(Begin(b.now(), ofRows(Restore)))
	o := b.waitsIn(Act, 0)
	b.commit(Cancel(b.now(), o, "ada", false))
	asksBack := func() bool {
		b.changeRows(func(d *registry.Dataset) {
			d.Primary = "b"
			d.Standbys = []string{"a"}
			d.MoveTo = ""
		})
		b.answer(errors.New("no such snapshot"))
		return b.rows().MoveTo == "a"
	}
	if got := []bool{asksBack(), asksBack()}; !slices.Equal(got, []bool{true, false}) {
		t.Errorf("asked back after two failures: %v", got)
	}
	b.wantNote("volume rows is asked to move back to a, to undo the restore there")
}
