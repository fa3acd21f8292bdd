package functional

import (
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

func TestTwoMachinesBringTheVolumeBack(t *testing.T) {
	takeTurn(t)
	l := pairWithLedger(t, lab.Options{Name: "pairhome"})
	l.ctl("destroy", "busy")
	l.ctl("machine", "drain", "m1")
	l.runsWith("m2", "first")
	l.write("drained")
	l.ctl("machine", "restore", "m1")
	l.runsWith("m1", "first", "drained")

	l.ctl("volume", "move", "rows", "m2")
	l.adviceEnds("stops when either machine is down", "clusterctl volume move rows m1")
	l.runsWith("m1", "first", "drained")
}

func TestTwoMachinesAndAFirstThatBootsAlone(t *testing.T) {
	takeTurn(t)
	first := pairWithLedger(t, lab.Options{Name: "pairalone"})
	powerOn := func(machine string) {
		if err := first.lab.Start(t.Context(), machine); err != nil {
			t.Fatal(err)
		}
	}
	first.losesPower("m1", "m2")
	powerOn("m1")
	first.awaitAdvice("may have been recovered", "clusterctl machine confirm-dead m2")
	t.Log(first.try("status"))
	first.active("busy.service")
	first.neverStartedOn("m1")
	first.adviceEnds("may have been recovered", "clusterctl machine confirm-dead m2")
	first.runsWith("m1", "first")
	first.boot("m2")
	first.copyFollows("m2", "back")
	first.inSync("rows")

	// When both return, nobody is asked.
	first.losesPower("m1", "m2")
	powerOn("m2")
	first.boot("m1")
	first.runsWith("m1", "first")
	first.inSync("rows")

	first.losesPower("m1")
	second := first.recoversOn("m2")
	second.runsWith("m2", "first")
	second.write("recovered")
	second.losesPower("m2")
	powerOn("m1")
	first.awaitAdvice("may have been recovered", "clusterctl machine confirm-dead m2")
	first.must("m1", "systemctl", "restart", "clusterd")
	second.boot("m2")
	second.runsWith("m2", "first", "recovered")
	second.arrives("m1", "recovered")
	second.neverStartedOn("m1")
}
