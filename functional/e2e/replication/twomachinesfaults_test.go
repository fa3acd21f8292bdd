package replication

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

// copyFollows waits until a new change has arrived in a machine's copy.
func copyFollows(c *cluster.Cluster, machine, mark string) {
	c.Helper()
	c.Ctl("machine", "set", machine, "mark=mark-"+mark)
	c.Eventually("the copy has the change "+mark, cluster.CopyFailover, func() (string, bool) {
		out, code := c.On(machine, "grep", "-c", "mark-"+mark, controlplane.CopyDir+"/member/snap/db")
		return out, code == 0
	})
	controlplane.KeepsCopy(c, machine)
}

func neverStartedOn(l storage.Ledger, machine string) {
	l.Helper()
	if began := l.Show(machine, "ledger.service",
		"ExecMainStartTimestampMonotonic"); began["ExecMainStartTimestampMonotonic"] != "0" {
		l.Errorf("the former primary has started the unit: %v", began)
	}
}

func TestTwoMachinesLoseEachInTurn(t *testing.T) {
	cluster.TakeTurn(t)
	l := pairWithLedger(t, lab.Options{Name: "pairloss"})
	said, code := l.On("m2", "sh", "-c", "systemctl stop clusterd; clusterd recover --yes; code=$?; systemctl start clusterd; exit $code")
	if code != 1 || !strings.Contains(said, "still answers") {
		t.Fatalf("recover beside the control machine: exit %d: %s", code, said)
	}
	l.AwaitAlive()
	l.KeepsUnits("the standby dies", l.Active("ledger.service"), func() {
		losesPower(l.Cluster, "m2")
		l.AwaitState("m2", "dead")
		l.Write("alone")
		l.Must("m1", "systemctl", "restart", "clusterd")
		l.PlacesAUnit()
		l.Boot("m2")
		copyFollows(l.Cluster, "m2", "back")
	})
	storage.InSync(l.Cluster, "rows")
	l.Arrives("m2", "alone")

	losesPower(l.Cluster, "m1", "m2")
	if err := l.Lab.Start(t.Context(), "m2"); err != nil {
		t.Fatal(err)
	}
	l = recoversOn(l, "m2")
	l.RunsWith("m2", "first", "alone")
	l.Write("recovered")
	l.KeepsUnits("the former control machine returns", l.Active("ledger.service"), func() {
		l.Boot("m1")
		copyFollows(l.Cluster, "m1", "swapped")
		controlplane.Controls(l.Cluster, "m2")
		neverStartedOn(l, "m1")
	})
	storage.InSync(l.Cluster, "rows")
	l.Arrives("m1", "recovered")

	// Once more, and the lost machine is removed before it returns.
	losesPower(l.Cluster, "m2")
	l = recoversOn(l, "m1")
	l.RunsWith("m1", "first", "alone", "recovered")
	l.Ctl("machine", "remove", "--yes", "m2")
	if err := l.Lab.Start(t.Context(), "m2"); err != nil {
		t.Fatal(err)
	}
	controlplane.HasNoKeys(l.Cluster, "m2")
	neverStartedOn(l, "m2")
}

// The operator takes a control machine for dead that is only cut off.
func TestTwoMachinesMeetAfterBothHaveLed(t *testing.T) {
	cluster.TakeTurn(t)
	old := pairWithLedger(t, lab.Options{Name: "pairsplit"})
	if err := old.Lab.Partition("m1"); err != nil {
		t.Fatal(err)
	}
	l := recoversOn(old, "m2")
	l.RunsWith("m2", "first")
	l.Write("recovered")
	old.Write("diverged")
	l.KeepsUnits("the two meet", l.Active("ledger.service"), func() {
		if err := l.Lab.Heal(); err != nil {
			t.Fatal(err)
		}
		copyFollows(l.Cluster, "m1", "met")
		controlplane.Controls(l.Cluster, "m2")
		l.Eventually("the former primary stops the unit", cluster.CopyFailover, func() (string, bool) {
			out, code := l.On("m1", "systemctl", "is-active", "ledger.service")
			return out, code != 0
		})
	})
	storage.InSync(l.Cluster, "rows")
	l.RunsWith("m2", "first", "recovered")
	l.Arrives("m1", "recovered")
	l.Must("m1", "grep", "-rqs", "--include=log", "diverged", "/var/lib/nsrun/pool") // set aside, not deleted
}

func TestTwoMachinesAndFaultsOfTheCopy(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "pairfaults", Machines: 2, Machine: lab.Kind{DiskBytes: 1 << 30}}).With("",
		"m1")
	controlplane.KeepsCopy(c, "m2")
	c.KeepsUnits("the copy fails", cluster.SomeUnits(c), func() {
		if err := c.Lab.Fill("m2"); err != nil {
			t.Fatal(err)
		}
		controlplane.KeepsCopy(c, "")
		c.Must("m2", "rm", "/var/lib/clusterd-lab-fill")
		copyFollows(c, "m2", "room")
		for mark, damage := range map[string]string{"deleted": "rm -r " + controlplane.CopyDir,
			"cut": "truncate --size 8K " + controlplane.CopyDir + "/member/snap/db"} {
			c.Must("m2", "sh", "-c", "systemctl stop clusterd && "+damage+" && systemctl start clusterd")
			copyFollows(c, "m2", mark)
		}
	})
	for _, n := range []string{"1", "2"} {
		machine := "m" + n
		address := "10.77.0.4" + n
		if err := c.Lab.SetAddress(machine, address); err != nil {
			t.Fatal(err)
		}
		c.ComesToPrint(machine+" "+address, "list-machines", "--fields", "hostname,ip")
		c.Eventually("m2 has saved the address", cluster.CopyFailover, func() (string, bool) { // otherwise all addresses change at once
			known := c.Must("m2", "cat", "/var/lib/clusterd/identity.json")
			return known, strings.Contains(known, address)
		})
		copyFollows(c, "m2", address)
	}
	losesPower(c, "m1", "m2")
	if err := c.Lab.Start(t.Context(), "m1"); err != nil {
		t.Fatal(err)
	}
	storage.Ledger{Cluster: c}.Boot("m2")
	copyFollows(c, "m2", "power")
}

func TestTwoMachinesGrowAndShrink(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "pairgrows", Machines: 2}).With("", "m1")
	controlplane.KeepsCopy(c, "m2")
	c.Ctl("machine", "demote", "m2")
	controlplane.HasNoKeys(c, "m2")
	c.Ctl("machine", "demote", "--keep-copy", "m2")
	controlplane.KeepsCopy(c, "m2")

	if _, err := c.Lab.Add(t.Context(), lab.Kind{}); err != nil {
		t.Fatal(err)
	}
	controlplane.Controls(c, "m1", "m2", "m3")
	c.Must("m2", "test", "!", "-e", controlplane.CopyDir)
	c.Refused(1, []string{"enough machines"}, "machine", "demote", "--keep-copy", "m3")

	c.Ctl("machine", "remove", "--force", "m2")
	controlplane.Controls(c, "m1", "m3")
	db := c.File("db.container", storage.IdleBox+"Volume=rows:/rows\n[X-Cluster]\nCopies=2\nMaxLoss=1min\n"+
		"Prefer=hostname=m1\n")
	if r := c.Try("start", db); !strings.Contains(r.Stderr, "clusterctl machine demote --keep-copy m3") {
		t.Errorf("with two control machines: %s", r)
	}
	c.Ctl("machine", "demote", "--keep-copy", "m3")
	copyFollows(c, "m3", "shrunk")

	token := strings.TrimSpace(c.Ctl("token", "create"))
	c.Must("m3", "sh", "-c", "systemctl stop clusterd && rm -r /var/lib/clusterd")
	c.Eventually("m3 replaces itself", cluster.CopyFailover, func() (string, bool) {
		out, code := c.On("m3", "clusterd", "join", "--replace", "--yes", token)
		return out, code == 0
	})
	c.Must("m3", "systemctl", "start", "clusterd")
	c.ComesToPrint("m3 alive", "list-machines", "--fields", "hostname,state")
	copyFollows(c, "m3", "replaced")
	c.Ctl("machine", "remove", "--force", "--yes", "m3")
	controlplane.HasNoKeys(c, "m3")
}

func TestTwoMachinesAreUpgraded(t *testing.T) {
	cluster.TakeTurn(t)
	for first, second := range map[string]string{"m1": "m2", "m2": "m1"} {
		t.Run(first+" first", func(t *testing.T) {
			c := cluster.Boot(t, lab.Options{Name: "pairup", Machines: 2,
				Bin: packaging.BuiltRelease(t, packaging.LastRelease)}).With(cluster.Bin, "m1")
			c.KeepsUnits("the upgrade", cluster.SomeUnits(c), func() {
				for _, machine := range []string{first, second} {
					packaging.Upgrade(c, machine)
					copyFollows(c, "m2", "upgraded-"+machine)
				}
				controlplane.Controls(c, "m1")
			})
		})
	}
}

func TestTwoMachinesAndARegistryThatIsSetBack(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "pairback", Machines: 2}).With("", "m1")
	controlplane.KeepsCopy(c, "m2")
	c.Must("m1", "sh", "-ec", "cd /var/lib/clusterd; systemctl stop clusterd; cp -a etcd old; systemctl start clusterd")
	c.AwaitAlive()
	c.Must("m1", "sh", "-ec", "for i in $(seq 60); do clusterctl machine set m1 n=$i; done")
	c.Must("m2", "touch", "/root/changed")
	c.Eventually("the copy is stamped", cluster.CopyFailover, func() (string, bool) {
		out := c.Must("m2", "find", controlplane.CopyDir+"/stamp.json", "-newer", "/root/changed")
		return out, out != ""
	})
	c.Must("m1", "sh", "-ec", "cd /var/lib/clusterd; systemctl stop clusterd; rm -r etcd; mv old etcd; systemctl start clusterd")
	diagnosis.AdviceShows(c, "older than the copy", "clusterctl help cluster-store", "etcd.copy")
	c.PlacesAUnit()
	c.Must("m2", "rm", "-r", controlplane.CopyDir)
	copyFollows(c, "m2", "anew")
}

// The proxy is meant for images, and leads to no machine.
func TestTwoMachinesBehindAProxy(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "pairproxy", Machines: 2}).With("", "m1")
	controlplane.KeepsCopy(c, "m2")
	for _, m := range []string{"m1", "m2"} {
		c.Must(m, "sh", "-ec", `cd /etc/systemd/system; mkdir -p clusterd.service.d
			printf '[Service]\nEnvironment=HTTPS_PROXY=http://127.0.0.1:3128\n' >clusterd.service.d/proxy.conf
			systemctl daemon-reload; systemctl restart clusterd`)
	}
	c.AwaitAlive()
	copyFollows(c, "m2", "proxy")
}
