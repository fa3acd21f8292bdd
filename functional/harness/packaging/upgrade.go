package packaging

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// LastRelease has the programs that clusters out there run; see the Makefile. With packagingSuffix,
// it has the files that make their package.
//
//test:needs bin/released/0.5 bin/released/0.5-packaging
const LastRelease = "bin/released/0.5"

const packagingSuffix = "-packaging"

// The versions that tests give to packages.
const (
	LastVersion    = "0.5.0"
	PresentVersion = "0.6.0"
	LaterVersion   = "0.6.1"
)

// BuiltRelease returns the absolute path of a release's programs, or skips the test.
func BuiltRelease(t *testing.T, release string) string {
	t.Helper()
	return needs.Built(t, release, release)
}

// Upgrade does on a machine what the manual says: make install, which ends with the
// package's script.
func Upgrade(c *cluster.Cluster, machine string) {
	c.Helper()
	to, err := filepath.Abs(filepath.Join(c.Lab.Dir(machine), "tmp/new"))
	if err != nil {
		c.Fatal(err)
	}
	if out, err := exec.CommandContext(c.Context(), "make", "-s", "install", "DESTDIR="+to).CombinedOutput(); err != nil {
		c.Fatalf("make install: %v: %s", err, out)
	}
	// The lab has clusterd's unit below /etc, which goes before /usr.
	c.Bring(machine, "installed.sh", "cmd/package/installed.sh")
	c.Must(machine, "sh", "-c", `cd /var/tmp/new && rm /etc/systemd/system/clusterd.service &&
		cp -a --remove-destination . / && rm -r /var/tmp/new &&
		ln -s /usr/lib/systemd/system/clusterd.service /etc/systemd/system/ &&
		rm -f `+RestartPolicy+` && sh /root/installed.sh`)
	c.AwaitAlive()
	RunsNewPrograms(c, machine)
}

// Runs tells which run of each unit there is, where: what list-units says, and
// what machines' own systemd and disks do.
func Runs(c *cluster.Cluster, names []string) string {
	c.Helper()
	// A timer's service runs again and again, and the timer shows that.
	seen := regexp.MustCompile(`(?m)^d14-tick.service .*\n`).ReplaceAllString(cluster.Summary(c.Units(names...))+"\n", "")
	seen = regexp.MustCompile(`(d14-tick.timer \S+ active)/\S+`).ReplaceAllString(seen, "$1")
	for _, m := range c.Running() {
		seen += m + " has\n" + c.Must(m, append([]string{"sh", "-c", `for u; do
			[ $u = d14-tick.service ] || systemctl show -p Id,InvocationID,MainPID,ActiveState $u | grep -v =$ | paste -sd' '
		done | grep InvocationID
		grep -c . /var/tmp/d14-job /var/tmp/d14-state 2>/dev/null || true`, "sh"}, names...)...) + "\n"
	}
	return seen
}

// The names of the packages on the machines of a PackagedCluster.
const (
	OldPackage = "old.deb"
	NewPackage = "new.deb"
)

// PackagedCluster is a cluster of servers that have the last release installed, and both packages
// in /root.
func PackagedCluster(t *testing.T, name string, machines int) *cluster.Cluster {
	released := Pack(t, LastRelease, LastVersion)
	present := Pack(t, cluster.Bin, PresentVersion)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: name, Machines: machines, Bare: true}))
	for _, m := range c.Running() {
		Clean(c, m)
		c.Bring(m, OldPackage, released)
		c.Bring(m, NewPackage, present)
		c.Must(m, "dpkg", "--install", OldPackage)
		enter := "clusterd init"
		if m != "m1" {
			enter = "clusterd join " + c.Must("m1", "sh", "-c", "clusterctl token create 2>/dev/null")
		}
		c.Must(m, "sh", "-c", enter+" && systemctl enable --now clusterd")
	}
	c.AwaitAlive()
	return c
}

// InstallPackage upgrades or downgrades a machine.
func InstallPackage(c *cluster.Cluster, machine, file string) {
	c.Helper()
	c.Must(machine, "dpkg", "--install", file)
	c.AwaitAlive()
	RunsNewPrograms(c, machine)
}
