package functional

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// copyFollows waits until a new change has arrived in a machine's copy.
func (c *cluster) copyFollows(machine, mark string) {
	c.Helper()
	c.ctl("machine", "set", machine, "mark=mark-"+mark)
	c.eventually("the copy has the change "+mark, copyFailover, func() (string, bool) {
		out, code := c.on(machine, "grep", "-c", "mark-"+mark, copyDir+"/member/snap/db")
		return out, code == 0
	})
	c.keepsCopy(machine)
}

func (l ledger) neverStartedOn(machine string) {
	l.Helper()
	if began := l.show(machine, "ledger.service", "ExecMainStartTimestampMonotonic"); began["ExecMainStartTimestampMonotonic"] != "0" {
		l.Errorf("the former primary has started the unit: %v", began)
	}
}

func TestTwoMachinesLoseEachInTurn(t *testing.T) {
	takeTurn(t)
	l := pairWithLedger(t, lab.Options{Name: "pairloss"})
	said, code := l.on("m2", "sh", "-c", "systemctl stop clusterd; clusterd recover --yes; code=$?; systemctl start clusterd; exit $code")
	if code != 1 || !strings.Contains(said, "still answers") {
		t.Fatalf("recover beside the control machine: exit %d: %s", code, said)
	}
	l.awaitAlive()
	l.keepsUnits("the standby dies", l.active("ledger.service"), func() {
		l.losesPower("m2")
		l.awaitState("m2", "dead")
		l.write("alone")
		l.must("m1", "systemctl", "restart", "clusterd")
		l.placesAUnit()
		l.boot("m2")
		l.copyFollows("m2", "back")
	})
	l.inSync("rows")
	l.arrives("m2", "alone")

	l.losesPower("m1", "m2")
	if err := l.lab.Start(t.Context(), "m2"); err != nil {
		t.Fatal(err)
	}
	l = l.recoversOn("m2")
	l.runsWith("m2", "first", "alone")
	l.write("recovered")
	l.keepsUnits("the former control machine returns", l.active("ledger.service"), func() {
		l.boot("m1")
		l.copyFollows("m1", "swapped")
		l.controls("m2")
		l.neverStartedOn("m1")
	})
	l.inSync("rows")
	l.arrives("m1", "recovered")

	// Once more, and the lost machine is removed before it returns.
	l.losesPower("m2")
	l = l.recoversOn("m1")
	l.runsWith("m1", "first", "alone", "recovered")
	l.ctl("machine", "remove", "--yes", "m2")
	if err := l.lab.Start(t.Context(), "m2"); err != nil {
		t.Fatal(err)
	}
	l.hasNoKeys("m2")
	l.neverStartedOn("m2")
}

// The operator takes a control machine for dead that is only cut off.
func TestTwoMachinesMeetAfterBothHaveLed(t *testing.T) {
	takeTurn(t)
	old := pairWithLedger(t, lab.Options{Name: "pairsplit"})
	if err := old.lab.Partition("m1"); err != nil {
		t.Fatal(err)
	}
	l := old.recoversOn("m2")
	l.runsWith("m2", "first")
	l.write("recovered")
	old.write("diverged")
	l.keepsUnits("the two meet", l.active("ledger.service"), func() {
		if err := l.lab.Heal(); err != nil {
			t.Fatal(err)
		}
		l.copyFollows("m1", "met")
		l.controls("m2")
		l.eventually("the former primary stops the unit", copyFailover, func() (string, bool) {
			out, code := l.on("m1", "systemctl", "is-active", "ledger.service")
			return out, code != 0
		})
	})
	l.inSync("rows")
	l.runsWith("m2", "first", "recovered")
	l.arrives("m1", "recovered")
	l.must("m1", "grep", "-rqs", "--include=log", "diverged", "/var/lib/nsrun/pool") // set aside, not deleted
}

func TestTwoMachinesAndFaultsOfTheCopy(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "pairfaults", Machines: 2, Machine: lab.Kind{DiskBytes: 1 << 30}}).with("", "m1")
	c.keepsCopy("m2")
	c.keepsUnits("the copy fails", c.someUnits(), func() {
		if err := c.lab.Fill("m2"); err != nil {
			t.Fatal(err)
		}
		c.keepsCopy("")
		c.must("m2", "rm", "/var/lib/clusterd-lab-fill")
		c.copyFollows("m2", "room")
		for mark, damage := range map[string]string{"deleted": "rm -r " + copyDir, "cut": "truncate --size 8K " + copyDir + "/member/snap/db"} {
			c.must("m2", "sh", "-c", "systemctl stop clusterd && "+damage+" && systemctl start clusterd")
			c.copyFollows("m2", mark)
		}
	})
	for _, n := range []string{"1", "2"} {
		machine, address := "m"+n, "10.77.0.4"+n
		if err := c.lab.SetAddress(machine, address); err != nil {
			t.Fatal(err)
		}
		c.comesToPrint(machine+" "+address, "list-machines", "--fields", "hostname,ip")
		c.eventually("m2 has saved the address", copyFailover, func() (string, bool) { // otherwise all addresses change at once
			known := c.must("m2", "cat", "/var/lib/clusterd/identity.json")
			return known, strings.Contains(known, address)
		})
		c.copyFollows("m2", address)
	}
	c.losesPower("m1", "m2")
	if err := c.lab.Start(t.Context(), "m1"); err != nil {
		t.Fatal(err)
	}
	ledger{c}.boot("m2")
	c.copyFollows("m2", "power")
}

func TestTwoMachinesGrowAndShrink(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "pairgrows", Machines: 2}).with("", "m1")
	c.keepsCopy("m2")
	c.ctl("machine", "demote", "m2")
	c.hasNoKeys("m2")
	c.ctl("machine", "demote", "--keep-copy", "m2")
	c.keepsCopy("m2")

	if _, err := c.lab.Add(t.Context(), lab.Kind{}); err != nil {
		t.Fatal(err)
	}
	c.controls("m1", "m2", "m3")
	c.must("m2", "test", "!", "-e", copyDir)
	c.refused(1, []string{"enough machines"}, "machine", "demote", "--keep-copy", "m3")

	c.ctl("machine", "remove", "--force", "m2")
	c.controls("m1", "m3")
	db := c.file("db.container", idleBox+"Volume=rows:/rows\n[X-Cluster]\nCopies=2\nMaxLoss=1min\nPrefer=hostname=m1\n")
	if r := c.try("start", db); !strings.Contains(r.stderr, "clusterctl machine demote --keep-copy m3") {
		t.Errorf("with two control machines: %s", r)
	}
	c.ctl("machine", "demote", "--keep-copy", "m3")
	c.copyFollows("m3", "shrunk")

	token := strings.TrimSpace(c.ctl("token", "create"))
	c.must("m3", "sh", "-c", "systemctl stop clusterd && rm -r /var/lib/clusterd")
	c.eventually("m3 replaces itself", copyFailover, func() (string, bool) {
		out, code := c.on("m3", "clusterd", "join", "--replace", "--yes", token)
		return out, code == 0
	})
	c.must("m3", "systemctl", "start", "clusterd")
	c.comesToPrint("m3 alive", "list-machines", "--fields", "hostname,state")
	c.copyFollows("m3", "replaced")
	c.ctl("machine", "remove", "--force", "--yes", "m3")
	c.hasNoKeys("m3")
}

func TestTwoMachinesAreUpgraded(t *testing.T) {
	takeTurn(t)
	for first, second := range map[string]string{"m1": "m2", "m2": "m1"} {
		t.Run(first+" first", func(t *testing.T) {
			c := ownCluster(t, lab.Options{Name: "pairup", Machines: 2, Bin: builtRelease(t, lastRelease)}).with(bin, "m1")
			c.keepsUnits("the upgrade", c.someUnits(), func() {
				for _, machine := range []string{first, second} {
					c.upgrade(machine)
					c.copyFollows("m2", "upgraded-"+machine)
				}
				c.controls("m1")
			})
		})
	}
}

func TestTwoMachinesAndARegistryThatIsSetBack(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "pairback", Machines: 2}).with("", "m1")
	c.keepsCopy("m2")
	c.must("m1", "sh", "-ec", "cd /var/lib/clusterd; systemctl stop clusterd; cp -a etcd old; systemctl start clusterd")
	c.awaitAlive()
	c.must("m1", "sh", "-ec", "for i in $(seq 60); do clusterctl machine set m1 n=$i; done")
	c.must("m2", "touch", "/root/changed")
	c.eventually("the copy is stamped", copyFailover, func() (string, bool) {
		out := c.must("m2", "find", copyDir+"/stamp.json", "-newer", "/root/changed")
		return out, out != ""
	})
	c.must("m1", "sh", "-ec", "cd /var/lib/clusterd; systemctl stop clusterd; rm -r etcd; mv old etcd; systemctl start clusterd")
	c.adviceShows("older than the copy", "clusterctl help cluster-store", "etcd.copy")
	c.placesAUnit()
	c.must("m2", "rm", "-r", copyDir)
	c.copyFollows("m2", "anew")
}

// The proxy is meant for images, and leads to no machine.
func TestTwoMachinesBehindAProxy(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "pairproxy", Machines: 2}).with("", "m1")
	c.keepsCopy("m2")
	for _, m := range []string{"m1", "m2"} {
		c.must(m, "sh", "-ec", `cd /etc/systemd/system; mkdir -p clusterd.service.d
			printf '[Service]\nEnvironment=HTTPS_PROXY=http://127.0.0.1:3128\n' >clusterd.service.d/proxy.conf
			systemctl daemon-reload; systemctl restart clusterd`)
	}
	c.awaitAlive()
	c.copyFollows("m2", "proxy")
}
