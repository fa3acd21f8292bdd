package functional

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// diary is a service that adds a line to a file in its StateDirectory= at each start.
func diary(service, cluster string) string {
	return "[Service]\n" + service + "\nExecStartPre=sh -c 'echo started >>$${STATE_DIRECTORY%%%%:*}/log'\n" +
		"ExecStart=sleep infinity\n[X-Cluster]\nUpdateSettle=1\n" + cluster + "\n"
}

// seenBy runs a script with the file systems, the environment and the user of a unit's process.
func (c *cluster) seenBy(name, script string) string {
	c.Helper()
	machine := c.becomeActive(name)[name].Hostname
	pid := c.show(machine, name, "MainPID")["MainPID"]
	enter := `p=/proc/$0; exec nsenter -t $0 -m -S $(stat -c %u $p) -G $(stat -c %g $p) ` +
		`env $(tr '\0' '\n' <$p/environ | grep ^STATE_DIRECTORY=) sh -ec "$1"`
	return strings.Join(strings.Fields(c.must(machine, "sh", "-c", enter, pid, script)), " ")
}

func (c *cluster) wantSeenBy(name, script, want string) {
	c.Helper()
	if got := c.seenBy(name, script); got != want {
		c.Fatalf("%s: %s prints %q, want %q\n%s", name, script, got, want, c.try("events"))
	}
}

// TestStateDirectoryBecomesAVolume adds Copies= to running services with data, moves them, and takes
// the key out again. One directory has a second unit, which never asks for copies.
func TestStateDirectoryBecomesAVolume(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "statevolume", Machines: 2}))
	const onM2 = "Prefer=hostname=m2\n"
	apply := func(keys string) string {
		return c.try("apply", "--yes", "--set", "diaries", c.dir(map[string]string{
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
		c.wantSeenBy("dynamic.service", read, "1 2")
		c.wantSeenBy("named.service", readNamed, "3 nobody 700 nobody 600")
		c.wantSeenBy("sharer.service", readNamed, "3 nobody 700 nobody 600")
		for name, on := range c.machineOf("*.service") {
			if on != machine {
				t.Fatalf("%s is on %s, want %s", name, on, machine)
			}
		}
	}
	apply("")
	c.seenBy("dynamic.service", write)
	c.seenBy("named.service", "umask 077; echo 3 >/var/lib/named/row")
	c.must("m1", "sh", "-c", "mkdir /var/lib/named; echo stale >/var/lib/named/row")

	if said := apply("Copies=2\nMaxLoss=1min"); !strings.Contains(said, "state.named gets the data of /var/lib/named") {
		t.Errorf("the plan says:\n%s", said)
	}
	volumes := []string{"state.dynamic", "state.apart..deep", "state.named"}
	for _, volume := range volumes {
		c.inSync(volume)
	}
	check("m2")
	c.ctl("volume", "move", "state.dynamic", "state.named", "m1")
	check("m1")
	if kept := c.must("m1", "sh", "-c", "cat /var/lib/named.replaced-*/row"); strings.TrimSpace(kept) != "stale" {
		t.Errorf("the earlier directory of m1 has %q", kept)
	}
	c.eventually("m2 has no directory left", soon, func() (string, bool) {
		left, _ := c.on("m2", "sh", "-c", "cd /var/lib; ls -d dynamic* named* private/dynamic* private/apart/* 2>/dev/null")
		return left, left == ""
	})

	if said := apply(""); strings.Contains(said, "no longer used") {
		t.Errorf("the plan says:\n%s", said)
	}
	check("m1")
	c.ctl("restart", "dynamic", "named", "sharer")
	check("m1")
	if problems := c.ctl("volume", "problems"); problems != "" {
		t.Errorf("volume problems:\n%s", problems)
	}

	// A directory that can't go into the pool fails the update, and the former version keeps it.
	mounted := func(keys string) string {
		return c.file("mounted.service", diary("StateDirectory=mounted", "Prefer=hostname=m1\n"+keys))
	}
	c.must("m1", "sh", "-c", "mkdir /var/lib/mounted; mount -t tmpfs none /var/lib/mounted; echo 4 >/var/lib/mounted/row")
	c.ctl("start", mounted(""))
	c.ctl("start", "--replace", "--no-block", mounted("Copies=1"))
	c.eventually("status names the mount", soon, func() (string, bool) {
		said := c.try("status", "mounted").String()
		return said, strings.Contains(said, "another file system is mounted at /var/lib/mounted")
	})
	c.ctl("start", "--replace", mounted(""))
	c.wantSeenBy("mounted.service", "cat /var/lib/mounted/row", "4")
}
