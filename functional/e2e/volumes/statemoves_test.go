package volumes

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestStateDirectoryFollowsPlannedMoves takes services without copies through a move, a drain, a
// machine without room and a rolling reboot. Each must see all that it has written.
func TestStateDirectoryFollowsPlannedMoves(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "statemoves", Machines: 2})
	const onM2 = "Prefer=hostname=m2\n"
	c.Must("m2", "sh", "-c", "mkdir /var/lib/earlier; echo 5 >/var/lib/earlier/row")
	const stopped = "[Service]\nExecStart=/bin/true\nStateDirectory=packaged\n"
	c.Pipe("m2", []byte(stopped), "cat >/etc/systemd/system/own.service")
	c.Ctl("apply", "--yes", "--set", "diaries", c.DirWith(map[string]string{
		"guest.service":   diary("StateDirectory=earlier packaged", onM2),
		"par.service":     diary("StateDirectory=par", onM2),
		"kid.service":     diary("StateDirectory=par/kid", "MachineOf=par.service"),
		"dynamic.service": diary("DynamicUser=yes\nStateDirectory=dynamic apart/deep", onM2),
		"named@.service":  diary("User=nobody\nStateDirectory=named/%i\nStateDirectoryMode=0700", onM2+"Instances=1"),
		"tied.service":    diary("DynamicUser=yes\nUser=dynamic\nStateDirectory=dynamic", "MachineOf=dynamic.service"),
		"fresh.service":   diary("StateDirectory=fresh", onM2+"Data=fresh"),
	}))
	seenBy(c, "dynamic.service", "cd /var/lib; echo 1 >dynamic/row; echo 2 >apart/deep/row")
	seenBy(c, "named@1.service", "cd /var/lib/named/1; umask 077; echo 3 >row; head -c 20000000 /dev/urandom >large")
	seenBy(c, "fresh.service", "echo 4 >/var/lib/fresh/row")
	seenBy(c, "guest.service", "echo 6 >/var/lib/packaged/row")
	seenBy(c, "kid.service", "cd /var/lib/par; echo 7 >row; echo 8 >kid/row; head -c 20000000 /dev/urandom >large")
	check := func(machine string) {
		t.Helper()
		wantSeenBy(c, "dynamic.service", "cd /var/lib; touch dynamic/row; cat dynamic/row apart/deep/row", "1 2")
		wantSeenBy(c, "tied.service", "cat /var/lib/dynamic/row", "1")
		wantSeenBy(c, "named@1.service", "cd $STATE_DIRECTORY; cat row; stat -c '%U %a' . row", "3 nobody 700 nobody 600")
		wantSeenBy(c, "kid.service", "cd /var/lib/par; cat row kid/row; ls", "7 8 kid large log row")
		c.BecomeActive("par.service")
		for name, on := range c.MachineOf("dynamic.service", "tied.service", "named@1.service", "par.service") {
			if on != machine {
				t.Fatalf("%s is on %s, want %s", name, on, machine)
			}
		}
	}
	leavesNothing := func(machine string) {
		t.Helper()
		c.Eventually(machine+" has no directory left", cluster.Soon, func() (string, bool) {
			left, _ := c.On(machine, "sh", "-c", "cd /var/lib; ls -d dynamic* named/* private/dyn* private/apart/* 2>/dev/null")
			return left, left == ""
		})
	}
	check("m2")
	if r := c.Try("machine", "drain", "m2"); r.Code != 0 || strings.Contains(r.Stderr, "warning") {
		t.Fatalf("drain: %v", r)
	}
	check("m1")
	wantSeenBy(c, "fresh.service", "ls /var/lib/fresh", "log")
	leavesNothing("m2")
	keepsOwnDirectories(c)
	c.Ctl("machine", "restore", "m2")

	drainsWithoutRoom(c)
	c.Ctl("move", "named@1", "m2")
	check("m2")
	leavesNothing("m1")

	c.Ctl("machine", "reboot", "--yes", "m2")
	check("m1")
	if problems := c.Ctl("volume", "problems"); problems != "" {
		t.Errorf("volume problems:\n%s", problems)
	}
}

// keepsOwnDirectories checks that m2 still has the directories which are not only those of guest.service.
func keepsOwnDirectories(c *cluster.Cluster) {
	const readGuest = "cd /var/lib; cat earlier/row packaged/row"
	wantSeenBy(c, "guest.service", readGuest, "5 6")
	c.Eventually("m1 logs that m2 keeps two directories", cluster.Soon, func() (string, bool) {
		log := c.Journal("m1", "clusterd.service")
		return log, strings.Contains(log, "own.service names it") && strings.Contains(log, "not known to have been made")
	})
	if kept := c.Must("m2", "sh", "-c", readGuest); strings.Join(strings.Fields(kept), " ") != "5 6" {
		c.Errorf("the directories that m2 has for itself have %q", kept)
	}
}

// drainsWithoutRoom checks that named@1.service goes on running on m1 while m2 can't take its directory.
func drainsWithoutRoom(c *cluster.Cluster) {
	c.Must("m2", "mount", "-t", "tmpfs", "-o", "size=4m", "none", "/var/lib/named")
	r := c.Try("machine", "drain", "m1")
	c.Log(r)
	_, why, _ := strings.Cut(r.Stderr, "named@1.service can't leave")
	if r.Code != 6 || !strings.Contains(why, "can't take /var/lib/named/1") || strings.Contains(r.Stdout, "named@1") {
		c.Fatalf("drain to a machine without room: %v", r)
	}
	wantSeenBy(c, "named@1.service", "cat $STATE_DIRECTORY/row", "3") // on the drained machine
	c.Ctl("machine", "restore", "m1")
	r = c.Try("move", "named@1", "m2")
	c.Log(r)
	if r.Code == 0 || !strings.Contains(r.Stderr, "can't take /var/lib/named/1") {
		c.Fatalf("move to a machine without room: %v", r)
	}
	wantSeenBy(c, "named@1.service", "cat $STATE_DIRECTORY/row", "3")
	c.Must("m2", "umount", "/var/lib/named")
}
