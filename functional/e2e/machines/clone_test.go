package machines

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestClonesAreToldWhatTheyAre: one of a control machine, and one of another machine that
// has even its address, as behind NAT. The originals notice nothing.
func TestClonesAreToldWhatTheyAre(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "clones"})
	if _, err := c.Lab.Add(t.Context(), lab.Kind{}); err != nil {
		t.Fatal(err)
	}
	c.Ctl("start", c.File("steady.service", "[X-Cluster]\nGlobal=yes\n"+cluster.Sleeper("")))
	originals := func() string {
		var all []string
		for _, name := range []string{"m2", "m4"} {
			m := c.MachineCalled(name)
			all = append(all, fmt.Sprint(m.Address, m.Boot, m.Member, c.Identity(name, "steady.service"),
				c.Identity(name, "clusterd.service")))
		}
		return strings.Join(all, "\n")
	}
	before := originals()
	for _, m := range []string{"m2", "m4"} {
		if _, err := c.Lab.Clone(t.Context(), m); err != nil {
			t.Fatal(err)
		}
	}
	c.Must("m6", "sh", "-c", "echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore && ip address add 10.77.0.14/32 dev lo && mkdir -p /etc/clusterd && "+
		`printf '[Clusterd]\nAddress=10.77.0.14\n' >/etc/clusterd/clusterd.conf && systemctl restart clusterd`)
	fix := ""
	for clone, of := range map[string]string{"m5": "m2 at 10.77.0.12", "m6": "m4 at 10.77.0.14"} {
		c.Eventually(clone+" knows what it is", time.Minute, func() (string, bool) {
			status := c.Show(clone, "clusterd.service", "StatusText")["StatusText"]
			_, fix, _ = strings.Cut(status, "its own identity: ")
			fix, _, _ = strings.Cut(fix, ";")
			return status, strings.HasPrefix(status, "a clone: its identity is in use by "+of)
		})
		if said, _ := c.On(clone, "clusterctl", "doctor", "--here"); !strings.Contains(said, "a clone") {
			t.Errorf("doctor says on %s:\n%s", clone, said)
		}
		if has := c.Show(clone, "steady.service", "LoadState")["LoadState"]; has != "not-found" {
			t.Errorf("on %s the unit is %s", clone, has)
		}
	}

	// it ends with the reboot
	c.On("m5", "sh", "-c", strings.Replace(fix, "TOKEN", strings.TrimSpace(c.Ctl("token", "create")), 1))
	c.Eventually("m5 is a machine of its own", time.Minute, func() (string, bool) {
		seen := cluster.Summary(c.Units("steady.service"))
		return seen, strings.Count(seen, "active/running") == 5 && !strings.Contains(seen, "machine") &&
			strings.HasSuffix(c.Boots(), "m5 2, m6 1")
	})
	if after := originals(); after != before {
		t.Errorf("the originals were\n%s\nand are\n%s", before, after)
	}
}

// TestAMachineWithAnEmptyDiskComesBack by one command, with its old id or only its old
// name, and with what operators said of it.
func TestAMachineWithAnEmptyDiskComesBack(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "new-disk"})
	c.Ctl("machine", "set", "m3", "rack=7")
	c.Ctl("start", c.File("there.service", cluster.Sleeper("[X-Cluster]\nMachineMetadata=rack=7\n")))
	for _, more := range []string{"true", "systemd-id128 new >/etc/machine-id"} {
		c.Must("m3", "sh", "-c", "systemctl stop clusterd && rm -r /var/lib/clusterd/* && "+more)
		if err := c.Lab.Kill("m3"); err != nil {
			t.Fatal(err)
		}
		if err := c.Lab.Start(t.Context(), "m3"); err != nil {
			t.Fatal(err)
		}
		c.AwaitState("m3", "away (clusterd stopped at")
		if more != "true" { // under its old id the join waits for that
			c.Eventually("its lease is over", cluster.Soon, func() (string, bool) {
				m := c.MachineCalled("m3")
				return fmt.Sprint(m), m.Boot == ""
			})
		}
		token := strings.TrimSpace(c.Ctl("token", "create"))
		if more == "true" {
			if out, code := c.On("m3", "clusterd", "join", token); code != 1 || !strings.Contains(out, "machine remove") ||
				!strings.Contains(out, "--replace") {
				t.Errorf("join: exit code %d: %s", code, out)
			}
		}
		if out, code := c.On("m3", "clusterd", "join", "--replace", token); code != 2 || !strings.Contains(out, "--yes") {
			t.Errorf("join --replace without a yes: exit code %d: %s", code, out)
		}
		c.Must("m3", "sh", "-c", "clusterd join --replace --yes "+token+" && systemctl start clusterd")
		controlplane.Controls(c, "m1", "m2", "m3")
		c.Eventually("its unit runs there", cluster.Soon, func() (string, bool) {
			seen := cluster.Summary(c.Units("there.service"))
			return seen, seen == "there.service m3 active/running"
		})
		if all := c.Machines(); len(all) != 3 ||
			slices.ContainsFunc(all, func(m cluster.Machine) bool { return m.State != "alive" }) {
			t.Errorf("the machines are %v", all)
		}
	}
}
