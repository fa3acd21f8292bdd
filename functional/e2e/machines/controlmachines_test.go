package machines

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestTheDiskOfAControlMachineIsFull: it can't have its etcd member, which ends clusterd
// when it can't write. The machine still counts, and its units stay where they are.
func TestTheDiskOfAControlMachineIsFull(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "full-disk", Machines: 3, Machine: lab.Kind{DiskBytes: 1 << 30}})
	where := cluster.SomeUnits(c)
	const full = "m3"
	c.KeepsUnits("while the disk of a control machine is full", where, func() {
		c.Must(full, "fallocate", "--length", "650M", "/var/lib/ballast")
		c.AwaitState(full, "alive (disk 8")
		controlplane.FillDiskOfMember(c, full)
		c.AwaitState(full, "alive (etcd: disk full)")
		if said, _ := c.On(full, "clusterctl", "doctor", "--here"); !strings.Contains(said, "member is down: disk full") {
			t.Errorf("doctor says:\n%s", said)
		}
		if said, code := c.On(full, "clusterctl", "token", "create"); code != 7 || !strings.Contains(said, "is down: disk full") {
			t.Errorf("a change there: exit code %d: %s", code, said)
		}
		c.Refused(1, []string{"m3", "no working etcd member"}, "machine", "reboot", "--yes", "m2")
		c.Ctl("start", c.File("there.service", cluster.Sleeper("[X-Cluster]\nMachineMetadata=hostname="+full+"\n")))

		if err := c.Lab.Heal(full); err != nil {
			t.Fatal(err)
		}
		c.Must(full, "sh", "-c", "touch /var/lib/clusterd/etcd/member/wal/0-0.wal.broken; rm /var/lib/ballast")
		began := time.Now()
		controlplane.Controls(c, "m1", "m2", "m3")
		t.Logf("a member again after %v", time.Since(began).Round(time.Second/10))
	})
	if now := c.BecomeActive("some-*", "busybox.service"); !maps.Equal(now, where) {
		t.Errorf("units were %v, and are %v", where, now)
	}
	c.Must(full, "systemctl", "restart", "clusterd") // it may have had room before the file was there
	controlplane.Controls(c, "m1", "m2", "m3")
	if left := c.Must(full, "find", "/var/lib/clusterd", "-name", "*.broken", "-o", "-name", "etcd.removed"); left != "" {
		t.Errorf("left over: %s", left)
	}
}

// awaitEvents waits until a machine's events say all this, in this order.
func awaitEvents(c *cluster.Cluster, machine string, words ...string) {
	c.Helper()
	c.Eventually(fmt.Sprintf("the events of %s say %q", machine, words), 90*time.Second, func() (string, bool) {
		r := c.Try("events", "--lines", "1000", machine)
		rest := r.Stdout
		found := true
		for _, w := range words {
			if _, rest, found = strings.Cut(rest, w); !found {
				break
			}
		}
		return r.String(), found
	})
}

// TestAMemberWhoseDataIsOfNoUseComesBackAsANewOne, whether that was set back, damaged or
// deleted. The machine takes its own place again, though another one could.
func TestAMemberWhoseDataIsOfNoUseComesBackAsANewOne(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "set-back", Machines: 4})
	voters, _, err := controlplane.Members(c, "m1")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range voters {
		if err := c.Lab.Snapshot(m); err != nil {
			t.Fatal(err)
		}
	}
	where := cluster.SomeUnits(c)
	// the next one wouldn't know what this one had, and just bring it up to date
	leader := controlplane.EtcdLeader(c, voters...)
	sick := voters[(slices.Index(voters, leader)+1)%len(voters)]
	maps.DeleteFunc(where, func(_ string, s cluster.UnitState) bool { return s.Hostname == sick })
	var story []string
	mended := func(reason string) {
		story = append(story, "no longer a control machine: its etcd member can't continue", reason, "becomes a control machine", "is a control machine")
		awaitEvents(c, sick, story...)
		controlplane.Controls(c, voters...)
	}
	c.KeepsUnits("a control machine is set back", where, func() {
		if err := c.Lab.Restore(t.Context(), sick); err != nil {
			t.Fatal(err)
		}
		mended("its data was restored")
	})

	for _, m := range c.Running() {
		if !slices.Contains(voters, m) {
			c.Ctl("machine", "demote", m) // which would take over the second time
		}
	}
	c.Ctl("start", c.File("there.service", cluster.Sleeper("[X-Cluster]\nMachineMetadata=hostname="+sick+"\n")))
	for _, harm := range []struct{ command, reason string }{
		{"cp -a etcd old && systemctl start clusterd && clusterctl token create && systemctl stop clusterd && rm -r etcd && mv old etcd", "its data was restored"},
		{"shred -n1 etcd/member/snap/db", "invalid database"},
		{"truncate --size 8K etcd/member/snap/db", "it crashed"},
		{"rm -r etcd", "its data is gone"},
	} {
		c.KeepsUnits(harm.command, c.BecomeActive("there.service"), func() {
			c.Must(sick, "sh", "-c", "cd /var/lib/clusterd && systemctl stop clusterd && "+harm.command+" && systemctl start clusterd")
			mended(harm.reason)
		})
	}
}

// TestTheOnlyControlMachineOfThePastLeadsNoSecondCluster when its disk is set back.
func TestTheOnlyControlMachineOfThePastLeadsNoSecondCluster(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "fork", Machines: 2})
	c.Ctl("start", c.File("past.service", cluster.Sleeper("[X-Cluster]\nMachineMetadata=hostname=m1\n")))
	c.Eventually("m1 has noted where m2 is", cluster.Soon, func() (string, bool) {
		known := c.Must("m1", "cat", "/var/lib/clusterd/identity.json")
		return known, strings.Contains(known, "10.77.0.12")
	})
	if err := c.Lab.Snapshot("m1"); err != nil {
		t.Fatal(err)
	}
	c.Ctl("destroy", "past")
	c.Ctl("machine", "demote", "m1")
	if err := c.Lab.Restore(t.Context(), "m1"); err != nil {
		t.Fatal(err)
	}
	c.Eventually("m1 is an ordinary machine", cluster.Soon, func() (string, bool) {
		status := c.Show("m1", "clusterd.service", "StatusText")["StatusText"]
		return status, strings.HasPrefix(status, "machine of cluster")
	})
	c.AwaitState("m1", "alive")
	controlplane.Controls(c, "m2")
	c.PlacesAUnit()
	if past := c.Show("m1", "past.service", "LoadState")["LoadState"]; past != "not-found" {
		t.Errorf("a unit that was destroyed is %s", past)
	}
}

// TestControlMachinesCanBeChosen: by promote and demote, also in place of the leader and of a
// dead one, and never against Control=no.
func TestControlMachinesCanBeChosen(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "chosen"})
	c.Refused(1, []string{"no other machine can take the place of m1"}, "machine", "demote", "m1")
	if _, err := c.Lab.Add(t.Context(), lab.Kind{}); err != nil {
		t.Fatal(err)
	}
	const conf = "/etc/clusterd/clusterd.conf"
	c.Must("m4", "sh", "-c", `mkdir -p /etc/clusterd && printf '[Clusterd]\nControl=no\n' >`+conf+" && systemctl restart clusterd")
	c.AwaitState("m4", "alive") // it was away until it had told the cluster all
	c.Refused(1, []string{"m4 has Control=no"}, "machine", "promote", "m4")
	c.Refused(1, []string{"no other machine can take the place of m1"}, "machine", "demote", "m1")
	c.Must("m4", "sh", "-c", "rm "+conf+" && systemctl restart clusterd")
	c.AwaitState("m4", "alive")

	c.KeepsUnits("control machines change", cluster.SomeUnits(c), func() {
		if out := c.Ctl("machine", "promote", "m4"); out != "Machine m4 is a control machine\n" {
			t.Errorf("machine promote said %q", out)
		}
		awaitEvents(c, "m4", "becomes a control machine: it takes the place of m", "is a control machine")
		c.Ctl("machine", "demote", "m1") // which has led from the start
		controlplane.Controls(c, "m2", "m3", "m4")
		c.PlacesAUnit()
	})
	awaitEvents(c, "m4", "becomes a control machine") // though the journal of m1 has that
	c.Eventually("m1 has given up the cluster's keys", cluster.Soon, func() (string, bool) {
		keys := c.Must("m1", "sh", "-c", "cd /var/lib/clusterd/pki && echo *.key")
		return keys, !strings.Contains(keys, "ca.key")
	})

	if _, err := c.Lab.Add(t.Context(), lab.Kind{}); err != nil {
		t.Fatal(err)
	}
	if err := c.Lab.Kill("m2"); err != nil {
		t.Fatal(err)
	}
	c.AwaitState("m2", "dead")
	c.Refused(1, []string{"1 of 3 etcd members are down", "demote"}, "machine", "promote", "m5")
	c.Ctl("machine", "demote", "m2")
	controlplane.Controls(c, "m3", "m4", "m5") // not m1, though it is up for longer
}
