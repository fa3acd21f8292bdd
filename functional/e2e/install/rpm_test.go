package install

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/freshlab"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// baseSystem stands in rpm's database for what the machine has. The modes are those of Red Hat's
// package filesystem: rpm refuses a package that claims these directories with another mode.
const baseSystem = `name: base
arch: all
version: "1"
provides: [systemd, /bin/sh]
contents:
  - {dst: /usr/bin, type: dir, file_info: {mode: 0555}}
  - {dst: /usr/lib, type: dir, file_info: {mode: 0555}}
`

// addRPM gives a machine the real rpm, with a database that has what our packages require.
func addRPM(c *cluster.Cluster, machine string) {
	c.Helper()
	needs.Built(c, "bin/nfpm", "bin/nfpm")
	addPrograms(c, machine, "rpm")
	base := filepath.Join(c.TempDir(), "base.rpm")
	cluster.RunHere(c, "bin/nfpm", "package", "-f", c.File("base.yaml", baseSystem), "-t", base)
	c.Bring(machine, "base.rpm", base)
	c.Script(machine, `mkdir -p /etc/rpm; echo '%_dbpath /var/lib/rpm' >/etc/rpm/macros.db # Debian's is in $HOME
		rpm --install /root/base.rpm`)
}

// packRPM is pack for rpm.
func packRPM(t *testing.T, programs, version string) string {
	t.Helper()
	return filepath.Join(filepath.Dir(packaging.Pack(t, programs, version, "FORMATS=rpm")),
		"clusterd-"+version+"-1.x86_64.rpm")
}

// TestRPM installs, upgrades and removes the packages with rpm, while units run.
func TestRPM(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "rpm", Machines: 1, Bare: true})
	packaging.Clean(c, "m1")
	addRPM(c, "m1")
	c.Bring("m1", "old.rpm", packRPM(t, packaging.LastRelease, packaging.LastVersion))
	c.Bring("m1", "new.rpm", packRPM(t, cluster.Bin, packaging.PresentVersion))
	c.Bring("m1", "docker.rpm", filepath.Join(filepath.Dir(packDocker(t)),
		"nsrun-docker-"+packaging.PresentVersion+"-1.noarch.rpm"))
	rpm := func(args string) string {
		t.Helper()
		said := c.Script("m1", "cd /root; rpm "+args+" 2>&1")
		t.Logf("rpm %s\n%s", args, said)
		if strings.Contains(said, "failed") { // after most scriptlets, the exit code is 0 nevertheless
			t.Errorf("rpm %s: a step has failed", args)
		}
		return said
	}
	for _, level := range []string{"all", "signature"} {
		said, code := c.On("m1", "rpm", "--define", "_pkgverify_level "+level, "--upgrade", "/root/new.rpm")
		t.Logf("_pkgverify_level %s: exit code %d: %q", level, code, said)
		if code == 0 || !strings.Contains(said, "does not verify: no signature") {
			t.Fatal("want a refusal for the missing signature")
		}
	}
	rpm("--define '_pkgverify_level all' --nosignature --test --upgrade new.rpm")

	c.Script("m1", "rm /usr/bin/docker /usr/lib/systemd/system/{docker,podman}.*")
	if !strings.Contains(rpm("--install old.rpm docker.rpm"), "not in a cluster yet") {
		t.Error("the installation does not name the next step")
	}
	c.Script("m1", "echo '# mine' >>/etc/clusterd/clusterd.conf; clusterd init; systemctl enable --now clusterd")
	c.AwaitAlive()
	c.Ctl("start", c.File("plain.service", cluster.Sleeper("")))
	container := classicUnit(c, "hello")
	runs := func() string { return c.Identity("m1", "plain.service") + " " + c.Identity("m1", container) }
	before := runs()

	for _, args := range []string{"--upgrade new.rpm", "--upgrade --replacepkgs --oldpackage new.rpm"} {
		rpm(args)
		c.AwaitAlive()
		packaging.RunsNewPrograms(c, "m1")
		c.Script("m1", "systemctl is-enabled clusterd; grep -x '# mine' /etc/clusterd/clusterd.conf")
		rpm("--verify --noconfig clusterd nsrun-docker")
		c.Ctl("exec", container, "true")
	}
	if !strings.Contains(rpm("--erase nsrun-docker clusterd"), "will run twice") {
		t.Error("the removal does not warn of the unit that stays")
	}
	if after := runs(); after != before {
		t.Errorf("the units were %s, and are %s", before, after)
	}
	if state := c.Show("m1", "clusterd.service", "LoadState")["LoadState"]; state != "not-found" {
		t.Errorf("after the removal, clusterd.service is %s", state)
	}
	left := c.Script("m1", `systemctl --no-block stop plain hello; systemctl kill --signal=KILL hello || true
		systemctl stop plain hello; /var/lib/clusterd-removed/cleanup --data
		find /usr/bin /usr/lib /usr/share/doc -maxdepth 1 -name clusterd -o -name 'nsrun*'
		systemctl list-units --no-legend 'cluster*' 'nsrun*'`)
	if strings.Contains(left, "cluster") || strings.Contains(left, "nsrun") {
		t.Errorf("the removal and the cleanup leave:\n%s", left)
	}
}

// The server has rpm in place of apt. It lacks no package, so dnf only has to exist.
func TestMachineAddWhereRPMDemandsASignature(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.Boot(t, lab.Options{Name: "addrpm", Machines: 1})
	addRPM(f.Cluster, "m1")
	f.Script("m1", "rm /usr/bin/apt-get; ln -s false /usr/bin/dnf; echo '%_pkgverify_level all' >/etc/rpm/macros.verify")
	file := packRPM(t, cluster.Bin, packaging.PresentVersion)
	name := filepath.Base(file)
	f.Give(name, file)
	add := freshlab.MachineAdd + "--package " + name + " root@m1"
	byHand := "rpm --upgrade --nosignature " + name
	f.Answers(add+" --dry-run", 0, "warning: root@m1: its rpm demands a signature", "rpmsign", byHand)
	f.Answers(add, 1, "no signature; its rpm demands a signature")
	f.Must("m1", "test", "!", "-e", "/usr/bin/clusterd")
	f.Type("scp " + name + " root@m1: && ssh root@m1 " + byHand)
	f.Answers(add, 0, "Machine m1 is in the cluster")
}
