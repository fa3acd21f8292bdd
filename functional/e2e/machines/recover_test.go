package machines

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestOneControlMachineGoesOnAlone uses one cluster: first two of its
// three control machines are lost, then all.
func TestOneControlMachineGoesOnAlone(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "recover", Machines: 4}))
	var alone, plain string // a control machine, and the machine that isn't one
	var lost []string
	c.Eventually("three control machines", time.Minute, func() (string, bool) {
		alone = ""
		plain = ""
		lost = nil
		seen := c.Ctl("list-machines", "--no-legend", "--fields", "hostname,member")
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
	c.Ctl("start", c.File("old-a.service", fmt.Sprintf(text, alone, 1000)),
		c.File("old-b.service", fmt.Sprintf(text, plain, 1000)))
	where := c.Active("old-*")
	c.CutPower(lost...)
	c.At = alone
	c.KeepsUnits("going on alone", where, func() {
		if out, code := c.On(alone, "clusterd", "recover", "--yes"); code == 0 || !strings.Contains(out, "stop it first") {
			t.Errorf("while clusterd runs: exit code %d, %s", code, out)
		}
		c.Must(alone, "systemctl", "stop", "clusterd")
		c.Must(alone, "clusterd", "recover", "--yes")
		c.Must(alone, "systemctl", "start", "clusterd")
		c.Eventually("a working cluster", time.Minute, func() (string, bool) {
			r := c.Try("submit", c.File("since@.service", "[Service]\nExecStart=/bin/sleep 1000\n"))
			return r.String(), r.Code == 0
		})
		c.Eventually("a machine has registered again", time.Minute, func() (string, bool) {
			seen := c.Try("list-machines", "--no-legend", "--fields", "state").Stdout
			return seen, strings.Contains(seen, "alive")
		})
		c.Ctl("start", "since@1", "since@2", "since@3", "since@4") // none goes to a lost machine
		for _, m := range lost {
			if err := c.Lab.Start(t.Context(), m); err != nil {
				t.Fatal(err)
			}
		}
		c.Eventually("the lost ones are of this cluster, which has three control machines again", time.Minute, func() (string, bool) {
			r := c.Try("list-machines", "--no-legend", "--fields", "hostname,member,state")
			return r.String(), r.Code == 0 && strings.Count(r.Stdout, "alive") == 4 && strings.Count(r.Stdout, "true") == 3
		})
	})
	restoredFromBackup(c, text, alone, plain)
}

// restoredFromBackup loses all control machines, and begins again on one that has forgotten
// all; plain is a machine that goes on.
func restoredFromBackup(c *cluster.Cluster, text, fresh, plain string) {
	t := c.TB
	c.Helper()
	phrase := filepath.Join(t.TempDir(), "phrase")
	saved := filepath.Join(t.TempDir(), "backup")
	if err := os.WriteFile(phrase, []byte("correct horse\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.SetSecret("restored", "as it was")
	for i := range 4 { // together more than etcd takes in one request
		c.SetSecret(fmt.Sprint("large", i), strings.Repeat("x", 450_000))
	}
	c.Ctl("backup", "--passphrase-file", phrase, saved)
	c.Bring(fresh, "checked", saved)
	c.Must(fresh, "sh", "-c", `mkdir /root/scratch && echo correct horse |
		TMPDIR=/root/scratch clusterctl backup --check --passphrase-file /dev/stdin /root/checked && rmdir /root/scratch`)
	c.Ctl("start", c.File("new.service", fmt.Sprintf(text, plain, 1000)))
	c.Ctl("start", "--replace", c.File("old-b.service", fmt.Sprintf(text, plain, 2000)))
	where := c.Active("new.service", "old-b.service")
	c.KeepsUnits("a restore", where, func() {
		for _, m := range c.Running() {
			if m != fresh && m != plain {
				c.CutPower(m)
			}
		}
		c.Must(fresh, "sh", "-c", "systemctl stop clusterd; rm -rf /var/lib/clusterd; echo correct horse >/root/phrase")
		content, err := os.Open(saved)
		if err != nil {
			t.Fatal(err)
		}
		defer content.Close()
		if _, err := c.Lab.Shell(t.Context(), fresh, []string{"sh", "-c", "cat >/root/saved; head -c 900 /root/saved >/root/part"}, content, nil, nil); err != nil {
			t.Fatal(err)
		}
		if out, code := c.On(fresh, "clusterd", "restore", "--yes", "--passphrase-file", "/root/phrase",
			"/root/part"); code == 0 {
			t.Errorf("a part of a backup is taken: %s", out)
		}
		c.Must(fresh, "clusterd", "restore", "--yes", "--passphrase-file", "/root/phrase", "/root/saved")
		c.Must(fresh, "systemctl", "start", "clusterd")
		c.Eventually("the other machine finds the restored cluster", 2*time.Minute, func() (string, bool) {
			seen := c.Try("adopt").String()
			return seen, strings.Contains(seen, "new.service") && strings.Contains(seen, "old-b.service")
		})
		if got := c.Ctl("secret", "list"); !strings.Contains(got, "restored") {
			t.Errorf("secrets after the restore: %s", got)
		}
		if got := c.Ctl("adopt", "*"); !strings.Contains(got, "Unit new.service taken up") {
			t.Errorf("adopt: %s", got)
		}
		if got := c.Ctl("cat", "old-b.service"); !strings.Contains(got, "sleep 2000") {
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
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "elsewhere", Machines: 4, Bare: true}))
	controlplane.FoundOnM1(c, "m2", "m3")
	const text = "[Service]\nExecStart=/bin/sleep 1000\n"
	c.Ctl("start", c.File("moved.service", text), c.File("stays.service", text))
	c.Ctl("move", "moved", "m2")
	c.Ctl("move", "stays", "m3")
	c.Ctl("load", c.File("loaded.service", text))
	c.Ctl("start", c.File("pinned.service", text+"[X-Cluster]\nMachineMetadata=hostname=m2\n"))
	phrase := filepath.Join(t.TempDir(), "phrase")
	saved := filepath.Join(t.TempDir(), "backup")
	if err := os.WriteFile(phrase, []byte("correct horse\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.Ctl("backup", "--passphrase-file", phrase, saved)
	c.Ctl("ingress", "enable", "--machines", "m2")
	c.Ctl("move", "moved", "m3")
	c.Ctl("start", "loaded")
	c.Ctl("move", "loaded", "m3")
	c.Ctl("start", "--replace", c.File("pinned.service", text+"[X-Cluster]\nMachineMetadata=hostname=m3\n"))
	c.Ctl("start", c.File("every.service", text+"[X-Cluster]\nGlobal=yes\n"))
	copies := func() string { return c.Identity("m2", "every.service") + "\n" + c.Identity("m3", "every.service") }
	before := copies()
	where := c.Active("moved.service", "stays.service", "loaded.service", "pinned.service")
	c.Eventually("m1 has noted whom to ask when it starts again, as it does every 10 s", cluster.Soon, func() (string, bool) {
		seen := c.Must("m1", "cat", "/var/lib/clusterd/identity.json")
		return seen, strings.Contains(seen, "10.77.0.12") && strings.Contains(seen, "10.77.0.13")
	})
	c.Must("m1", "sync", "/var/lib/clusterd") // the new file is visible before its name is on the disk
	c.KeepsUnits("a restore elsewhere", where, func() {
		c.CutPower("m1")
		c.Bring("m4", "saved", saved)
		c.Bring("m4", "phrase", phrase)
		c.Must("m4", "sh", "-c", "clusterd restore --yes --passphrase-file /root/phrase /root/saved && systemctl start clusterd")
		c.At = "m4"
		c.Eventually("the others find it, and units are where they were", time.Minute, func() (string, bool) {
			seen := c.Try("list-machines", "--no-legend", "--fields", "hostname,state").Stdout +
				c.Try("list-units", "--no-legend", "--fields", "unit,hostname,active,sub").Stdout
			return seen, strings.Count(seen, "alive") == 3 && strings.Count(seen, "running") == 6 &&
				strings.Count(seen, "unclaimed") == 4
		})
		if got := c.Ctl("adopt", "*"); !strings.Contains(got, "Unit loaded.service taken up") || !strings.Contains(got, "Unit pinned.service taken up") {
			t.Errorf("adopt: %s", got)
		}
		c.Eventually("the unit that is everywhere is here, too", cluster.Soon, func() (string, bool) {
			seen := cluster.Summary(c.Units("every.service"))
			return seen, strings.Count(seen, "active/running") == 3
		})
		returnsAsAnother(c, "m1")
	})
	c.Eventually("the ingress, which the backup lacks, is enabled again", time.Minute, func() (string, bool) {
		seen := c.Try("ingress", "show").Stdout
		return seen, strings.Contains(seen, "m2") && strings.Contains(seen, "serving")
	})
	if after := copies(); after != before {
		t.Errorf("copies of a unit with Global=yes were\n%s\nand are\n%s", before, after)
	}
}

// returnsAsAnother boots a control machine whose cluster went on elsewhere. It is to find that
// out before it leads anything.
func returnsAsAnother(c *cluster.Cluster, machine string) {
	c.Helper()
	begun := fmt.Sprintf("--since=@%d", time.Now().Unix())
	if err := c.Lab.Start(c.Context(), machine); err != nil {
		c.Fatal(err)
	}
	c.Must(machine, "systemctl", "start", "clusterd")
	c.Eventually(machine+" is of the restored cluster", time.Minute, func() (string, bool) {
		seen := c.Ctl("list-machines", "--no-legend", "--fields", "hostname,state")
		return seen, strings.Count(seen, "alive") == 4
	})
	said := c.Must(machine, "journalctl", begun, "-u", "clusterd", "--no-pager")
	if !strings.Contains(said, "an ordinary machine now") || strings.Contains(said, "engine leads") {
		c.Errorf("%s led the cluster it had:\n%s", machine, said)
	}
}
