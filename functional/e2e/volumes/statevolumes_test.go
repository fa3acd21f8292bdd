package volumes

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

// diary is a service that adds a line to a file in its StateDirectory= at each start.
func diary(service, cluster string) string {
	return "[Service]\n" + service + "\nExecStartPre=sh -c 'echo started >>$${STATE_DIRECTORY%%%%:*}/log'\n" +
		"ExecStart=sleep infinity\n[X-Cluster]\nUpdateSettle=1\n" + cluster + "\n"
}

// seenBy runs a script with the file systems, the environment and the user of a unit's process.
func seenBy(c *cluster.Cluster, name, script string) string {
	c.Helper()
	machine := c.BecomeActive(name)[name].Hostname
	pid := c.Show(machine, name, "MainPID")["MainPID"]
	enter := `p=/proc/$0; exec nsenter -t $0 -m -S $(stat -c %u $p) -G $(stat -c %g $p) ` +
		`env $(tr '\0' '\n' <$p/environ | grep ^STATE_DIRECTORY=) sh -ec "$1"`
	return strings.Join(strings.Fields(c.Must(machine, "sh", "-c", enter, pid, script)), " ")
}

func wantSeenBy(c *cluster.Cluster, name, script, want string) {
	c.Helper()
	if got := seenBy(c, name, script); got != want {
		c.Fatalf("%s: %s prints %q, want %q\n%s", name, script, got, want, c.Try("events"))
	}
}

// TestStateDirectoryBecomesAVolume adds Copies= to running services with data, moves them, and takes
// the key out again. One directory has a second unit, which never asks for copies.
func TestStateDirectoryBecomesAVolume(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "statevolume", Machines: 2}))
	const onM2 = "Prefer=hostname=m2\n"
	apply := func(keys string) string {
		return c.Try("apply", "--yes", "--set", "diaries", c.DirWith(map[string]string{
			"dynamic.service": diary("DynamicUser=yes\nStateDirectory=dynamic dynamic/sub apart/deep", onM2+keys),
			"named.service":   diary("User=nobody\nStateDirectory=named\nStateDirectoryMode=0700", onM2+keys),
			"sharer.service":  diary("User=nobody\nStateDirectory=named\nStateDirectoryMode=0700", onM2),
		})).String()
	}
	const write = "cd /var/lib; echo 1 >dynamic/sub/row; echo 2 >apart/deep/row"
	const read = "cd /var/lib; touch dynamic/sub/row; cat dynamic/sub/row apart/deep/row"
	const readNamed = "cd $STATE_DIRECTORY; cat row; stat -c '%U %a' . row"
	check := func(machine string) {
		t.Helper()
		wantSeenBy(c, "dynamic.service", read, "1 2")
		wantSeenBy(c, "named.service", readNamed, "3 nobody 700 nobody 600")
		wantSeenBy(c, "sharer.service", readNamed, "3 nobody 700 nobody 600")
		for name, on := range c.MachineOf("*.service") {
			if on != machine {
				t.Fatalf("%s is on %s, want %s", name, on, machine)
			}
		}
	}
	apply("")
	seenBy(c, "dynamic.service", write)
	seenBy(c, "named.service", "umask 077; echo 3 >/var/lib/named/row")
	c.Must("m1", "sh", "-c", "mkdir /var/lib/named; echo stale >/var/lib/named/row")

	if said := apply("Copies=2\nMaxLoss=1min"); !strings.Contains(said, "state.named gets the data of /var/lib/named") {
		t.Errorf("the plan says:\n%s", said)
	}
	volumes := []string{"state.dynamic", "state.apart..deep", "state.named"}
	for _, volume := range volumes {
		storage.InSync(c, volume)
	}
	check("m2")
	c.Ctl("volume", "move", "state.dynamic", "state.named", "m1")
	check("m1")
	if kept := c.Must("m1", "sh", "-c", "cat /var/lib/named.replaced-*/row"); strings.TrimSpace(kept) != "stale" {
		t.Errorf("the earlier directory of m1 has %q", kept)
	}
	c.Eventually("m2 has no directory left", cluster.Soon, func() (string, bool) {
		left, _ := c.On("m2", "sh", "-c", "cd /var/lib; ls -d dynamic* named* private/dynamic* private/apart/* 2>/dev/null")
		return left, left == ""
	})

	if said := apply(""); strings.Contains(said, "no longer used") {
		t.Errorf("the plan says:\n%s", said)
	}
	check("m1")
	c.Ctl("restart", "dynamic", "named", "sharer")
	check("m1")
	if problems := c.Ctl("volume", "problems"); problems != "" {
		t.Errorf("volume problems:\n%s", problems)
	}

	// A directory that can't go into the pool fails the update, and the former version keeps it.
	mounted := func(keys string) string {
		return c.File("mounted.service", diary("StateDirectory=mounted", "Prefer=hostname=m1\n"+keys))
	}
	c.Must("m1", "sh", "-c", "mkdir /var/lib/mounted; mount -t tmpfs none /var/lib/mounted; echo 4 >/var/lib/mounted/row")
	c.Ctl("start", mounted(""))
	c.Ctl("start", "--replace", "--no-block", mounted("Copies=1"))
	c.Eventually("status names the mount", cluster.Soon, func() (string, bool) {
		said := c.Try("status", "mounted").String()
		return said, strings.Contains(said, "another file system is mounted at /var/lib/mounted")
	})
	c.Ctl("start", "--replace", mounted(""))
	wantSeenBy(c, "mounted.service", "cat /var/lib/mounted/row", "4")
}
