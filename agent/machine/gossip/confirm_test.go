package gossip

import (
	"testing"
	"time"
)

func TestConfirmNeedsANewAnswer(t *testing.T) {
	control, _ := start(t, "m0")
	other, _ := start(t, "m1")
	control.Peers([]string{other.Addr()})
	before := time.Now()
	if !control.Confirm("m0", before) || control.Confirm("m2", before) {
		t.Error("a machine must confirm itself, and no stranger")
	}
	eventually(t, "m1 has answered", func() bool { return control.Confirm("m1", before) })
	must(t, other.Stop())
	after := time.Now()
	eventually(t, "m1 is missed", func() bool {
		if control.Confirm("m1", after) {
			t.Fatal("a machine that has stopped is confirmed")
		}
		return control.State("m1") != Alive
	})
}
