package functional

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestClonesAreToldWhatTheyAre: one of a control machine, and one of another machine that
// has even its address, as behind NAT. The originals notice nothing.
func TestClonesAreToldWhatTheyAre(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "clones"})
	if _, err := c.lab.Add(t.Context(), lab.Kind{}); err != nil {
		t.Fatal(err)
	}
	c.ctl("start", c.file("steady.service", "[X-Cluster]\nGlobal=yes\n"+sleeper("")))
	originals := func() string {
		var all []string
		for _, name := range []string{"m2", "m4"} {
			m := c.machineCalled(name)
			all = append(all, fmt.Sprint(m.Address, m.Boot, m.Member, c.identity(name, "steady.service"), c.identity(name, "clusterd.service")))
		}
		return strings.Join(all, "\n")
	}
	before := originals()
	for _, m := range []string{"m2", "m4"} {
		if _, err := c.lab.Clone(t.Context(), m); err != nil {
			t.Fatal(err)
		}
	}
	c.must("m6", "sh", "-c", "echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore && ip address add 10.77.0.14/32 dev lo && mkdir -p /etc/clusterd && "+
		`printf '[Clusterd]\nAddress=10.77.0.14\n' >/etc/clusterd/clusterd.conf && systemctl restart clusterd`)
	fix := ""
	for clone, of := range map[string]string{"m5": "m2 at 10.77.0.12", "m6": "m4 at 10.77.0.14"} {
		c.eventually(clone+" knows what it is", time.Minute, func() (string, bool) {
			status := c.show(clone, "clusterd.service", "StatusText")["StatusText"]
			_, fix, _ = strings.Cut(status, "its own identity: ")
			fix, _, _ = strings.Cut(fix, ";")
			return status, strings.HasPrefix(status, "a clone: its identity is in use by "+of)
		})
		if said, _ := c.on(clone, "clusterctl", "doctor", "--here"); !strings.Contains(said, "a clone") {
			t.Errorf("doctor says on %s:\n%s", clone, said)
		}
		if has := c.show(clone, "steady.service", "LoadState")["LoadState"]; has != "not-found" {
			t.Errorf("on %s the unit is %s", clone, has)
		}
	}

	c.on("m5", "sh", "-c", strings.Replace(fix, "TOKEN", strings.TrimSpace(c.ctl("token", "create")), 1)) // it ends with the reboot
	c.eventually("m5 is a machine of its own", time.Minute, func() (string, bool) {
		seen := summary(c.units("steady.service"))
		return seen, strings.Count(seen, "active/running") == 5 && !strings.Contains(seen, "machine") && strings.HasSuffix(c.boots(), "m5 2, m6 1")
	})
	if after := originals(); after != before {
		t.Errorf("the originals were\n%s\nand are\n%s", before, after)
	}
}

// TestAMachineWithAnEmptyDiskComesBack by one command, with its old id or only its old
// name, and with what operators said of it.
func TestAMachineWithAnEmptyDiskComesBack(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "new-disk"})
	c.ctl("machine", "set", "m3", "rack=7")
	c.ctl("start", c.file("there.service", sleeper("[X-Cluster]\nMachineMetadata=rack=7\n")))
	for _, more := range []string{"true", "systemd-id128 new >/etc/machine-id"} {
		c.must("m3", "sh", "-c", "systemctl stop clusterd && rm -r /var/lib/clusterd/* && "+more)
		if err := c.lab.Kill("m3"); err != nil {
			t.Fatal(err)
		}
		if err := c.lab.Start(t.Context(), "m3"); err != nil {
			t.Fatal(err)
		}
		c.awaitState("m3", "away (clusterd stopped at")
		if more != "true" { // under its old id the join waits for that
			c.eventually("its lease is over", soon, func() (string, bool) { m := c.machineCalled("m3"); return fmt.Sprint(m), m.Boot == "" })
		}
		token := strings.TrimSpace(c.ctl("token", "create"))
		if more == "true" {
			if out, code := c.on("m3", "clusterd", "join", token); code != 1 || !strings.Contains(out, "machine remove") || !strings.Contains(out, "--replace") {
				t.Errorf("join: exit code %d: %s", code, out)
			}
		}
		if out, code := c.on("m3", "clusterd", "join", "--replace", token); code != 2 || !strings.Contains(out, "--yes") {
			t.Errorf("join --replace without a yes: exit code %d: %s", code, out)
		}
		c.must("m3", "sh", "-c", "clusterd join --replace --yes "+token+" && systemctl start clusterd")
		c.controls("m1", "m2", "m3")
		c.eventually("its unit runs there", soon, func() (string, bool) {
			seen := summary(c.units("there.service"))
			return seen, seen == "there.service m3 active/running"
		})
		if all := c.machines(); len(all) != 3 || slices.ContainsFunc(all, func(m machine) bool { return m.State != "alive" }) {
			t.Errorf("the machines are %v", all)
		}
	}
}
