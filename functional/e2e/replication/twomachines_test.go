package replication

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

func losesPower(c *cluster.Cluster, machines ...string) {
	c.Helper()
	for _, m := range machines {
		if err := c.Lab.Kill(m); err != nil {
			c.Fatal(err)
		}
	}
}

// pairWithLedger starts a unit with a standby and a secret on two machines. m1 is the busier one.
func pairWithLedger(t *testing.T, o lab.Options) storage.Ledger {
	o.Machines = 2
	l := storage.Ledger{Cluster: cluster.Boot(t, o).With("", "m1")}
	l.Ctl("secret", "set", "token", l.File("token", "sesame"))
	l.Ctl("start", l.File("busy.service", cluster.Sleeper("[X-Cluster]\nMachineMetadata=hostname=m1\n")))
	text := strings.Replace(storage.LedgerUnit, "[X-Cluster]\nPrefer=hostname=m3",
		"Secret=token\n[X-Cluster]\nCopies=2\nMaxLoss=1min", 1)
	l.Ctl("start", l.File("rows.volume", "[Volume]\nVolumeName=rows\n"), l.File("ledger.container", text))
	l.Write("first")
	if primary, _ := storage.InSync(l.Cluster, "rows"); primary != "m1" {
		t.Fatalf("the holder is %s, and not the control machine", primary)
	}
	l.Arrives("m2", "first")
	controlplane.KeepsCopy(l.Cluster, "m2")
	return l
}

// recoversOn continues the cluster on a machine, as its error message advises.
func recoversOn(l storage.Ledger, machine string) storage.Ledger {
	l.Helper()
	l = storage.Ledger{Cluster: l.With("", machine)}
	said := l.Must(machine, "sh", "-c", "systemctl stop clusterd && clusterd recover --yes && systemctl start clusterd")
	if !strings.Contains(said, "last seen complete at") {
		l.Errorf("recover doesn't say how old the copy is:\n%s", said)
	}
	lost := map[string]string{"m1": "m2", "m2": "m1"}[machine]
	l.ComesToPrint(machine+" leader alive", "list-machines", "--fields", "hostname,role,state")
	l.Ctl("machine", "confirm-dead", lost)
	l.Reports("clusterctl volume promote rows")
	l.Ctl("volume", "promote", "--yes", "rows")
	return l
}

func TestTheSecondOfTwoMachinesTakesOver(t *testing.T) {
	cluster.TakeTurn(t)
	l := pairWithLedger(t, lab.Options{Name: "pair", Config: "[Clusterd]\nMachineLease=4s\n"})
	l.With("", "m2").Refused(5, []string{"not a control machine"}, "token", "create")

	losesPower(l.Cluster, "m1")
	if said, code := l.On("m2", "clusterctl", "list-units"); code != 7 || !strings.Contains(said, "on m2: systemctl stop clusterd && clusterd recover") {
		t.Errorf("without the control machine, exit %d: %s", code, said)
	}
	l = recoversOn(l, "m2")
	l.RunsWith("m2", "first")
	if got := l.Ctl("exec", "ledger", "cat", "/run/secrets/token"); got != "sesame" {
		t.Errorf("the secret is %q", got)
	}
}
