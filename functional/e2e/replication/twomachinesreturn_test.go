package replication

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

func TestTwoMachinesBringTheVolumeBack(t *testing.T) {
	cluster.TakeTurn(t)
	l := pairWithLedger(t, lab.Options{Name: "pairhome"})
	l.Ctl("destroy", "busy")
	l.Ctl("machine", "drain", "m1")
	l.RunsWith("m2", "first")
	l.Write("drained")
	l.Ctl("machine", "restore", "m1")
	l.RunsWith("m1", "first", "drained")

	l.Ctl("volume", "move", "rows", "m2")
	diagnosis.AdviceEnds(l.Cluster, "stops when either machine is down", "clusterctl volume move rows m1")
	l.RunsWith("m1", "first", "drained")
}

func TestTwoMachinesAndAFirstThatBootsAlone(t *testing.T) {
	cluster.TakeTurn(t)
	first := pairWithLedger(t, lab.Options{Name: "pairalone"})
	powerOn := func(machine string) {
		if err := first.Lab.Start(t.Context(), machine); err != nil {
			t.Fatal(err)
		}
	}
	losesPower(first.Cluster, "m1", "m2")
	powerOn("m1")
	diagnosis.AwaitAdvice(first.Cluster, "may have been recovered", "clusterctl machine confirm-dead m2")
	t.Log(first.Try("status"))
	first.Active("busy.service")
	neverStartedOn(first, "m1")
	diagnosis.AdviceEnds(first.Cluster, "may have been recovered", "clusterctl machine confirm-dead m2")
	first.RunsWith("m1", "first")
	first.Boot("m2")
	copyFollows(first.Cluster, "m2", "back")
	storage.InSync(first.Cluster, "rows")

	// When both return, nobody is asked.
	losesPower(first.Cluster, "m1", "m2")
	powerOn("m2")
	first.Boot("m1")
	first.RunsWith("m1", "first")
	storage.InSync(first.Cluster, "rows")

	losesPower(first.Cluster, "m1")
	second := recoversOn(first, "m2")
	second.RunsWith("m2", "first")
	second.Write("recovered")
	losesPower(second.Cluster, "m2")
	powerOn("m1")
	diagnosis.AwaitAdvice(first.Cluster, "may have been recovered", "clusterctl machine confirm-dead m2")
	first.Must("m1", "systemctl", "restart", "clusterd")
	second.Boot("m2")
	second.RunsWith("m2", "first", "recovered")
	second.Arrives("m1", "recovered")
	neverStartedOn(second, "m1")
}
