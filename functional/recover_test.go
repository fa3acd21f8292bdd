package functional

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// cutPower turns machines off.
func (c *cluster) cutPower(machines ...string) {
	c.Helper()
	for _, m := range machines {
		if err := c.lab.Kill(m); err != nil {
			c.Fatal(err)
		}
	}
}

// TestOneControlMachineGoesOnAlone uses one cluster: first two of its
// three control machines are lost, then all.
func TestOneControlMachineGoesOnAlone(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "recover", Machines: 4}))
	var alone, plain string // a control machine, and the machine that isn't one
	var lost []string
	c.eventually("three control machines", time.Minute, func() (string, bool) {
		alone, plain, lost = "", "", nil
		seen := c.ctl("list-machines", "--no-legend", "--fields", "hostname,member")
		for line := range strings.Lines(seen) {
			switch f := strings.Fields(line); {
			case f[1] != "true":
				plain = f[0]
			case alone == "":
				alone = f[0]
			default:
				lost = append(lost, f[0])
			}
		}
		return seen, len(lost) == 2
	})
	const text = "[X-Cluster]\nMachineID=%s\n[Service]\nExecStart=/bin/sleep %d\n"
	c.ctl("start", c.file("old-a.service", fmt.Sprintf(text, alone, 1000)), c.file("old-b.service", fmt.Sprintf(text, plain, 1000)))
	where := c.active("old-*")
	c.cutPower(lost...)
	c.at = alone
	c.keepsUnits("going on alone", where, func() {
		if out, code := c.on(alone, "clusterd", "recover", "--yes"); code == 0 || !strings.Contains(out, "stop it first") {
			t.Errorf("while clusterd runs: exit code %d, %s", code, out)
		}
		c.must(alone, "systemctl", "stop", "clusterd")
		c.must(alone, "clusterd", "recover", "--yes")
		c.must(alone, "systemctl", "start", "clusterd")
		c.eventually("a working cluster", time.Minute, func() (string, bool) {
			r := c.try("submit", c.file("since@.service", "[Service]\nExecStart=/bin/sleep 1000\n"))
			return r.String(), r.code == 0
		})
		c.eventually("a machine has registered again", time.Minute, func() (string, bool) {
			seen := c.try("list-machines", "--no-legend", "--fields", "state").stdout
			return seen, strings.Contains(seen, "alive")
		})
		c.ctl("start", "since@1", "since@2", "since@3", "since@4") // none goes to a lost machine
		for _, m := range lost {
			if err := c.lab.Start(t.Context(), m); err != nil {
				t.Fatal(err)
			}
		}
		c.eventually("the lost ones are of this cluster, which has three control machines again", time.Minute, func() (string, bool) {
			r := c.try("list-machines", "--no-legend", "--fields", "hostname,member,state")
			return r.String(), r.code == 0 && strings.Count(r.stdout, "alive") == 4 && strings.Count(r.stdout, "true") == 3
		})
	})
	c.restoredFromBackup(text, alone, plain)
}

// restoredFromBackup loses all control machines, and begins again on one that has forgotten
// all; plain is a machine that goes on.
func (c *cluster) restoredFromBackup(text, fresh, plain string) {
	t := c.TB
	c.Helper()
	phrase, saved := filepath.Join(t.TempDir(), "phrase"), filepath.Join(t.TempDir(), "backup")
	if err := os.WriteFile(phrase, []byte("correct horse\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.setSecret("restored", "as it was")
	for i := range 4 { // together more than etcd takes in one request
		c.setSecret(fmt.Sprint("large", i), strings.Repeat("x", 450_000))
	}
	c.ctl("backup", "--passphrase-file", phrase, saved)
	c.bring(fresh, "checked", saved)
	c.must(fresh, "sh", "-c", `mkdir /root/scratch && echo correct horse |
		TMPDIR=/root/scratch clusterctl backup --check --passphrase-file /dev/stdin /root/checked && rmdir /root/scratch`)
	c.ctl("start", c.file("new.service", fmt.Sprintf(text, plain, 1000)))
	c.ctl("start", "--replace", c.file("old-b.service", fmt.Sprintf(text, plain, 2000)))
	where := c.active("new.service", "old-b.service")
	c.keepsUnits("a restore", where, func() {
		for _, m := range c.running() {
			if m != fresh && m != plain {
				c.cutPower(m)
			}
		}
		c.must(fresh, "sh", "-c", "systemctl stop clusterd; rm -rf /var/lib/clusterd; echo correct horse >/root/phrase")
		content, err := os.Open(saved)
		if err != nil {
			t.Fatal(err)
		}
		defer content.Close()
		if _, err := c.lab.Shell(t.Context(), fresh, []string{"sh", "-c", "cat >/root/saved; head -c 900 /root/saved >/root/part"}, content, nil, nil); err != nil {
			t.Fatal(err)
		}
		if out, code := c.on(fresh, "clusterd", "restore", "--yes", "--passphrase-file", "/root/phrase", "/root/part"); code == 0 {
			t.Errorf("a part of a backup is taken: %s", out)
		}
		c.must(fresh, "clusterd", "restore", "--yes", "--passphrase-file", "/root/phrase", "/root/saved")
		c.must(fresh, "systemctl", "start", "clusterd")
		c.eventually("the other machine finds the restored cluster", 2*time.Minute, func() (string, bool) {
			seen := c.try("adopt").String()
			return seen, strings.Contains(seen, "new.service") && strings.Contains(seen, "old-b.service")
		})
		if got := c.ctl("secret", "list"); !strings.Contains(got, "restored") {
			t.Errorf("secrets after the restore: %s", got)
		}
		if got := c.ctl("adopt", "*"); !strings.Contains(got, "Unit new.service taken up") {
			t.Errorf("adopt: %s", got)
		}
		if got := c.ctl("cat", "old-b.service"); !strings.Contains(got, "sleep 2000") {
			t.Errorf("the text that runs is not the cluster's: %s", got)
		}
	})
}

// TestRestoredOnAnotherMachine: the only control machine is lost for good. Its cluster goes
// on where nobody has heard of it, and what was moved, started or changed since the backup
// stays as it is.
//
//test:main restore of the cluster
func TestRestoredOnAnotherMachine(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "elsewhere", Machines: 4, Bare: true}))
	c.foundOnM1("m2", "m3")
	const text = "[Service]\nExecStart=/bin/sleep 1000\n"
	c.ctl("start", c.file("moved.service", text), c.file("stays.service", text))
	c.ctl("move", "moved", "m2")
	c.ctl("move", "stays", "m3")
	c.ctl("load", c.file("loaded.service", text))
	c.ctl("start", c.file("pinned.service", text+"[X-Cluster]\nMachineMetadata=hostname=m2\n"))
	phrase, saved := filepath.Join(t.TempDir(), "phrase"), filepath.Join(t.TempDir(), "backup")
	if err := os.WriteFile(phrase, []byte("correct horse\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.ctl("backup", "--passphrase-file", phrase, saved)
	c.ctl("ingress", "enable", "--machines", "m2")
	c.ctl("move", "moved", "m3")
	c.ctl("start", "loaded")
	c.ctl("move", "loaded", "m3")
	c.ctl("start", "--replace", c.file("pinned.service", text+"[X-Cluster]\nMachineMetadata=hostname=m3\n"))
	c.ctl("start", c.file("every.service", text+"[X-Cluster]\nGlobal=yes\n"))
	copies := func() string { return c.identity("m2", "every.service") + "\n" + c.identity("m3", "every.service") }
	before := copies()
	where := c.active("moved.service", "stays.service", "loaded.service", "pinned.service")
	c.eventually("m1 has noted whom to ask when it starts again, as it does every 10 s", soon, func() (string, bool) {
		seen := c.must("m1", "cat", "/var/lib/clusterd/identity.json")
		return seen, strings.Contains(seen, "10.77.0.12") && strings.Contains(seen, "10.77.0.13")
	})
	c.must("m1", "sync", "/var/lib/clusterd") // the new file is visible before its name is on the disk
	c.keepsUnits("a restore elsewhere", where, func() {
		c.cutPower("m1")
		c.bring("m4", "saved", saved)
		c.bring("m4", "phrase", phrase)
		c.must("m4", "sh", "-c", "clusterd restore --yes --passphrase-file /root/phrase /root/saved && systemctl start clusterd")
		c.at = "m4"
		c.eventually("the others find it, and units are where they were", time.Minute, func() (string, bool) {
			seen := c.try("list-machines", "--no-legend", "--fields", "hostname,state").stdout + c.try("list-units", "--no-legend", "--fields", "unit,hostname,active,sub").stdout
			return seen, strings.Count(seen, "alive") == 3 && strings.Count(seen, "running") == 6 && strings.Count(seen, "unclaimed") == 4
		})
		if got := c.ctl("adopt", "*"); !strings.Contains(got, "Unit loaded.service taken up") || !strings.Contains(got, "Unit pinned.service taken up") {
			t.Errorf("adopt: %s", got)
		}
		c.eventually("the unit that is everywhere is here, too", soon, func() (string, bool) {
			seen := summary(c.units("every.service"))
			return seen, strings.Count(seen, "active/running") == 3
		})
		c.returnsAsAnother("m1")
	})
	c.eventually("the ingress, which the backup lacks, is enabled again", time.Minute, func() (string, bool) {
		seen := c.try("ingress", "show").stdout
		return seen, strings.Contains(seen, "m2") && strings.Contains(seen, "serving")
	})
	if after := copies(); after != before {
		t.Errorf("copies of a unit with Global=yes were\n%s\nand are\n%s", before, after)
	}
}

// returnsAsAnother boots a control machine whose cluster went on elsewhere. It is to find that
// out before it leads anything.
func (c *cluster) returnsAsAnother(machine string) {
	c.Helper()
	begun := fmt.Sprintf("--since=@%d", time.Now().Unix())
	if err := c.lab.Start(c.Context(), machine); err != nil {
		c.Fatal(err)
	}
	c.must(machine, "systemctl", "start", "clusterd")
	c.eventually(machine+" is of the restored cluster", time.Minute, func() (string, bool) {
		seen := c.ctl("list-machines", "--no-legend", "--fields", "hostname,state")
		return seen, strings.Count(seen, "alive") == 4
	})
	said := c.must(machine, "journalctl", begun, "-u", "clusterd", "--no-pager")
	if !strings.Contains(said, "an ordinary machine now") || strings.Contains(said, "engine leads") {
		c.Errorf("%s led the cluster it had:\n%s", machine, said)
	}
}

// foundOnM1 makes a cluster of bare machines, with m1 as its only control machine.
func (c *cluster) foundOnM1(others ...string) {
	c.Helper()
	c.installOwnUnits()
	c.must("m1", "sh", "-c", "clusterd init --members 1 && systemctl start clusterd")
	for _, m := range others {
		var token string
		c.eventually("a token is made", soon, func() (string, bool) {
			said, code := c.on("m1", "sh", "-c", "clusterctl token create 2>/dev/null")
			token = said
			return said, code == 0
		})
		c.must(m, "sh", "-c", "clusterd join "+token+" && systemctl start clusterd")
	}
	c.at = "m1"
	c.eventually("all are there", soon, func() (string, bool) {
		seen := c.ctl("list-machines", "--no-legend", "--fields", "hostname,state")
		return seen, strings.Count(seen, "alive") == 1+len(others)
	})
}

// installOwnUnits gives the machines of a bare lab clusterd's units.
func (c *cluster) installOwnUnits() {
	c.Helper()
	for _, m := range c.running() {
		for _, name := range []string{"clusterd.service", "clusterd-names.service", "clusterd-names.socket"} {
			c.bring(m, name, "../cmd/clusterd/"+name)
		}
		c.must(m, "sh", "-c", "cp /root/clusterd* /etc/systemd/system/ && systemctl daemon-reload")
	}
}
