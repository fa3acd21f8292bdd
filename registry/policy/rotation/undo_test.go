package rotation

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
)

// A machine that has just taken the order of the second phase still has its report from the first,
// which is the very one that an undo asks for.
func TestUndoWaitsForAMachineThatHasNotReportedItsNewKeys(t *testing.T) {
	w := newWorld(t, 3, 3)
	w.begin()
	for range 20 {
		if Current(w.snapshot().View).Phase == registry.RotationPhase_TRUST_BOTH {
			w.run(1)
		}
	}
	w.follow("m1")
	if w.holdings["m1"].Active != pki.Pin(w.next.Certificate) {
		t.Fatal("m1 does not use the new keys")
	}
	p := w.snapshot()
	step, err := Undo(p, Current(p.View), "test")
	w.check(err)
	w.commit(step)
	for range 3 {
		w.follow("m2")
		w.follow("m3")
		w.lead("m2")
	}
	w.seal(w.sealedTexts[0], w.authorityOf(w.holdings["m1"]))
	if !w.run(30) {
		t.Fatal("the undo does not end")
	}
	if opened := w.opened(w.snapshot().View, w.old); len(opened) != len(w.sealedTexts) {
		t.Errorf("the keys that stay open only %v", opened)
	}
}

func TestUndoDoesNotWaitForAMachineThatWentOffBeforeItsTurn(t *testing.T) {
	w := newWorld(t, 3, 3)
	w.begin()
	for range 20 {
		if Current(w.snapshot().View).Phase == registry.RotationPhase_TRUST_BOTH {
			w.run(1)
		}
	}
	w.power("m3", false)
	p := w.snapshot()
	step, err := Undo(p, Current(p.View), "test")
	w.check(err)
	w.commit(step)
	if !w.run(30) {
		t.Error("the undo does not end")
	}
}
