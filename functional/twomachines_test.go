package functional

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

const copyDir = "/var/lib/clusterd/etcd.copy"

// keepsCopy waits until exactly these machines have a complete copy of the registry.
func (c *cluster) keepsCopy(want string) {
	c.Helper()
	c.eventually("the copy of the cluster store is on "+want, copyFailover, func() (string, bool) {
		all, have := c.machines(), ""
		for _, m := range all {
			if m.RegistryCopy {
				have += m.Hostname
			}
		}
		return fmt.Sprintf("%+v", all), have == want
	})
}

func (c *cluster) hasNoKeys(machine string) {
	c.Helper()
	c.eventually(machine+" has neither a copy nor the keys", soon, func() (string, bool) {
		out, _ := c.on(machine, "sh", "-c", "ls -d "+copyDir+" "+pkiDir+"*ca.key 2>/dev/null")
		return out, out == ""
	})
}

func (c *cluster) losesPower(machines ...string) {
	c.Helper()
	for _, m := range machines {
		if err := c.lab.Kill(m); err != nil {
			c.Fatal(err)
		}
	}
}

// pairWithLedger starts a unit with a standby and a secret on two machines. m1 is the busier one.
func pairWithLedger(t *testing.T, o lab.Options) ledger {
	o.Machines = 2
	l := ledger{ownCluster(t, o).with("", "m1")}
	l.ctl("secret", "set", "token", l.file("token", "sesame"))
	l.ctl("start", l.file("busy.service", sleeper("[X-Cluster]\nMachineMetadata=hostname=m1\n")))
	text := strings.Replace(ledgerUnit, "[X-Cluster]\nPrefer=hostname=m3",
		"Secret=token\n[X-Cluster]\nCopies=2\nMaxLoss=1min", 1)
	l.ctl("start", l.file("rows.volume", "[Volume]\nVolumeName=rows\n"), l.file("ledger.container", text))
	l.write("first")
	if primary, _ := l.inSync("rows"); primary != "m1" {
		t.Fatalf("the holder is %s, and not the control machine", primary)
	}
	l.arrives("m2", "first")
	l.keepsCopy("m2")
	return l
}

// recoversOn continues the cluster on a machine, as its error message advises.
func (l ledger) recoversOn(machine string) ledger {
	l.Helper()
	l = ledger{l.with("", machine)}
	said := l.must(machine, "sh", "-c", "systemctl stop clusterd && clusterd recover --yes && systemctl start clusterd")
	if !strings.Contains(said, "last seen complete at") {
		l.Errorf("recover doesn't say how old the copy is:\n%s", said)
	}
	lost := map[string]string{"m1": "m2", "m2": "m1"}[machine]
	l.comesToPrint(machine+" leader alive", "list-machines", "--fields", "hostname,role,state")
	l.ctl("machine", "confirm-dead", lost)
	l.reports("clusterctl volume promote rows")
	l.ctl("volume", "promote", "--yes", "rows")
	return l
}

func TestTheSecondOfTwoMachinesTakesOver(t *testing.T) {
	takeTurn(t)
	l := pairWithLedger(t, lab.Options{Name: "pair", Config: "[Clusterd]\nMachineLease=4s\n"})
	l.with("", "m2").refused(5, []string{"not a control machine"}, "token", "create")

	l.losesPower("m1")
	if said, code := l.on("m2", "clusterctl", "list-units"); code != 7 || !strings.Contains(said, "on m2: systemctl stop clusterd && clusterd recover") {
		t.Errorf("without the control machine, exit %d: %s", code, said)
	}
	l = l.recoversOn("m2")
	l.runsWith("m2", "first")
	if got := l.ctl("exec", "ledger", "cat", "/run/secrets/token"); got != "sesame" {
		t.Errorf("the secret is %q", got)
	}
}
