package functional

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestTheDiskOfAControlMachineIsFull: it can't have its etcd member, which ends clusterd
// when it can't write. The machine still counts, and its units stay where they are.
func TestTheDiskOfAControlMachineIsFull(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "full-disk", Machines: 3, Machine: lab.Kind{DiskBytes: 1 << 30}})
	where := c.someUnits()
	const full = "m3"
	c.keepsUnits("while the disk of a control machine is full", where, func() {
		c.must(full, "fallocate", "--length", "650M", "/var/lib/ballast")
		c.awaitState(full, "alive (disk 8")
		c.fillDiskOfMember(full)
		c.awaitState(full, "alive (etcd: disk full)")
		if said, _ := c.on(full, "clusterctl", "doctor", "--here"); !strings.Contains(said, "member is down: disk full") {
			t.Errorf("doctor says:\n%s", said)
		}
		if said, code := c.on(full, "clusterctl", "token", "create"); code != 7 || !strings.Contains(said, "is down: disk full") {
			t.Errorf("a change there: exit code %d: %s", code, said)
		}
		c.refused(1, []string{"m3", "no working etcd member"}, "machine", "reboot", "--yes", "m2")
		c.ctl("start", c.file("there.service", sleeper("[X-Cluster]\nMachineMetadata=hostname="+full+"\n")))

		if err := c.lab.Heal(full); err != nil {
			t.Fatal(err)
		}
		c.must(full, "sh", "-c", "touch /var/lib/clusterd/etcd/member/wal/0-0.wal.broken; rm /var/lib/ballast")
		began := time.Now()
		c.controls("m1", "m2", "m3")
		t.Logf("a member again after %v", time.Since(began).Round(time.Second/10))
	})
	if now := c.becomeActive("some-*", "busybox.service"); !maps.Equal(now, where) {
		t.Errorf("units were %v, and are %v", where, now)
	}
	c.must(full, "systemctl", "restart", "clusterd") // it may have had room before the file was there
	c.controls("m1", "m2", "m3")
	if left := c.must(full, "find", "/var/lib/clusterd", "-name", "*.broken", "-o", "-name", "etcd.removed"); left != "" {
		t.Errorf("left over: %s", left)
	}
}

func (c *cluster) fillDiskOfMember(machine string) {
	if err := c.lab.Fill(machine); err != nil {
		c.Fatal(err)
	}
	for i := range 8 { // which etcd has to write down everywhere
		text := "[Service]\nExecStart=/bin/true\n" + strings.Repeat(fmt.Sprintf("# %0100d\n", i), 2000)
		c.ctl("submit", c.file(fmt.Sprintf("large-%d.service", i), text))
	}
}

// awaitState waits until list-machines says something of a machine's state.
func (c *cluster) awaitState(machine, state string) {
	c.Helper()
	c.eventually(machine+" is "+state, time.Minute, func() (string, bool) {
		r := c.try("list-machines", "--no-legend", "--fields", "hostname,state")
		return r.String(), strings.Contains(strings.Join(strings.Fields(r.stdout), " "), machine+" "+state)
	})
}

// controls waits until just these are the control machines, and all their members work.
func (c *cluster) controls(want ...string) {
	c.Helper()
	slices.Sort(want)
	c.eventually(fmt.Sprint("the control machines are ", want), 90*time.Second, func() (string, bool) {
		var working []string
		all := c.machines()
		for _, m := range all {
			if m.Member && (m.State != "alive" || m.Gate == "" || m.MemberFault != "") {
				return fmt.Sprint(all), false
			}
			if m.Member {
				working = append(working, m.Hostname)
			}
		}
		slices.Sort(working)
		return fmt.Sprint(all), slices.Equal(working, want)
	})
}

// awaitEvents waits until a machine's events say all this, in this order.
func (c *cluster) awaitEvents(machine string, words ...string) {
	c.Helper()
	c.eventually(fmt.Sprintf("the events of %s say %q", machine, words), 90*time.Second, func() (string, bool) {
		r := c.try("events", "--lines", "1000", machine)
		rest, found := r.stdout, true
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
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "set-back", Machines: 4})
	voters, _, err := c.members("m1")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range voters {
		if err := c.lab.Snapshot(m); err != nil {
			t.Fatal(err)
		}
	}
	where := c.someUnits()
	leader := c.etcdLeader(voters...) // the next one wouldn't know what this one had, and just bring it up to date
	sick := voters[(slices.Index(voters, leader)+1)%len(voters)]
	maps.DeleteFunc(where, func(_ string, s state) bool { return s.Hostname == sick })
	var story []string
	mended := func(reason string) {
		story = append(story, "no longer a control machine: its etcd member can't continue", reason, "becomes a control machine", "is a control machine")
		c.awaitEvents(sick, story...)
		c.controls(voters...)
	}
	c.keepsUnits("a control machine is set back", where, func() {
		if err := c.lab.Restore(t.Context(), sick); err != nil {
			t.Fatal(err)
		}
		mended("its data was restored")
	})

	for _, m := range c.running() {
		if !slices.Contains(voters, m) {
			c.ctl("machine", "demote", m) // which would take over the second time
		}
	}
	c.ctl("start", c.file("there.service", sleeper("[X-Cluster]\nMachineMetadata=hostname="+sick+"\n")))
	for _, harm := range []struct{ command, reason string }{
		{"cp -a etcd old && systemctl start clusterd && clusterctl token create && systemctl stop clusterd && rm -r etcd && mv old etcd", "its data was restored"},
		{"shred -n1 etcd/member/snap/db", "invalid database"},
		{"truncate --size 8K etcd/member/snap/db", "it crashed"},
		{"rm -r etcd", "its data is gone"},
	} {
		c.keepsUnits(harm.command, c.becomeActive("there.service"), func() {
			c.must(sick, "sh", "-c", "cd /var/lib/clusterd && systemctl stop clusterd && "+harm.command+" && systemctl start clusterd")
			mended(harm.reason)
		})
	}
}

// TestTheOnlyControlMachineOfThePastLeadsNoSecondCluster when its disk is set back.
func TestTheOnlyControlMachineOfThePastLeadsNoSecondCluster(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "fork", Machines: 2})
	c.ctl("start", c.file("past.service", sleeper("[X-Cluster]\nMachineMetadata=hostname=m1\n")))
	c.eventually("m1 has noted where m2 is", soon, func() (string, bool) {
		known := c.must("m1", "cat", "/var/lib/clusterd/identity.json")
		return known, strings.Contains(known, "10.77.0.12")
	})
	if err := c.lab.Snapshot("m1"); err != nil {
		t.Fatal(err)
	}
	c.ctl("destroy", "past")
	c.ctl("machine", "demote", "m1")
	if err := c.lab.Restore(t.Context(), "m1"); err != nil {
		t.Fatal(err)
	}
	c.eventually("m1 is an ordinary machine", soon, func() (string, bool) {
		status := c.show("m1", "clusterd.service", "StatusText")["StatusText"]
		return status, strings.HasPrefix(status, "machine of cluster")
	})
	c.awaitState("m1", "alive")
	c.controls("m2")
	c.placesAUnit()
	if past := c.show("m1", "past.service", "LoadState")["LoadState"]; past != "not-found" {
		t.Errorf("a unit that was destroyed is %s", past)
	}
}

// TestControlMachinesCanBeChosen: by promote and demote, also in place of the leader and of a
// dead one, and never against Control=no.
func TestControlMachinesCanBeChosen(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "chosen"})
	c.refused(1, []string{"no other machine can take the place of m1"}, "machine", "demote", "m1")
	if _, err := c.lab.Add(t.Context(), lab.Kind{}); err != nil {
		t.Fatal(err)
	}
	const conf = "/etc/clusterd/clusterd.conf"
	c.must("m4", "sh", "-c", `mkdir -p /etc/clusterd && printf '[Clusterd]\nControl=no\n' >`+conf+" && systemctl restart clusterd")
	c.awaitState("m4", "alive") // it was away until it had told the cluster all
	c.refused(1, []string{"m4 has Control=no"}, "machine", "promote", "m4")
	c.refused(1, []string{"no other machine can take the place of m1"}, "machine", "demote", "m1")
	c.must("m4", "sh", "-c", "rm "+conf+" && systemctl restart clusterd")
	c.awaitState("m4", "alive")

	c.keepsUnits("control machines change", c.someUnits(), func() {
		if out := c.ctl("machine", "promote", "m4"); out != "Machine m4 is a control machine\n" {
			t.Errorf("machine promote said %q", out)
		}
		c.awaitEvents("m4", "becomes a control machine: it takes the place of m", "is a control machine")
		c.ctl("machine", "demote", "m1") // which has led from the start
		c.controls("m2", "m3", "m4")
		c.placesAUnit()
	})
	c.awaitEvents("m4", "becomes a control machine") // though the journal of m1 has that
	c.eventually("m1 has given up the cluster's keys", soon, func() (string, bool) {
		keys := c.must("m1", "sh", "-c", "cd /var/lib/clusterd/pki && echo *.key")
		return keys, !strings.Contains(keys, "ca.key")
	})

	if _, err := c.lab.Add(t.Context(), lab.Kind{}); err != nil {
		t.Fatal(err)
	}
	if err := c.lab.Kill("m2"); err != nil {
		t.Fatal(err)
	}
	c.awaitState("m2", "dead")
	c.refused(1, []string{"1 of 3 etcd members are down", "demote"}, "machine", "promote", "m5")
	c.ctl("machine", "demote", "m2")
	c.controls("m3", "m4", "m5") // not m1, though it is up for longer
}

func (c *cluster) machineCalled(name string) machine {
	c.Helper()
	all := c.machines()
	i := slices.IndexFunc(all, func(m machine) bool { return m.Hostname == name })
	if i < 0 {
		c.Fatalf("no machine %s in %v", name, all)
	}
	return all[i]
}
