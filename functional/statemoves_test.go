package functional

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestStateDirectoryFollowsPlannedMoves takes services without copies through a move, a drain, a
// machine without room and a rolling reboot. Each must see all that it has written.
func TestStateDirectoryFollowsPlannedMoves(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "statemoves", Machines: 2})
	const onM2 = "Prefer=hostname=m2\n"
	c.ctl("apply", "--yes", "--set", "diaries", c.dir(map[string]string{
		"dynamic.service": diary("DynamicUser=yes\nStateDirectory=dynamic apart/deep", onM2),
		"named@.service":  diary("User=nobody\nStateDirectory=named/%i\nStateDirectoryMode=0700", onM2+"Instances=1"),
		"tied.service":    diary("DynamicUser=yes\nUser=dynamic\nStateDirectory=dynamic", "MachineOf=dynamic.service"),
		"fresh.service":   diary("StateDirectory=fresh", onM2+"Data=fresh"),
	}))
	c.seenBy("dynamic.service", "cd /var/lib; echo 1 >dynamic/row; echo 2 >apart/deep/row")
	c.seenBy("named@1.service", "cd /var/lib/named/1; umask 077; echo 3 >row; head -c 20000000 /dev/urandom >large")
	c.seenBy("fresh.service", "echo 4 >/var/lib/fresh/row")
	check := func(machine string) {
		t.Helper()
		c.wantSeenBy("dynamic.service", "cd /var/lib; touch dynamic/row; cat dynamic/row apart/deep/row", "1 2")
		c.wantSeenBy("tied.service", "cat /var/lib/dynamic/row", "1")
		c.wantSeenBy("named@1.service", "cd $STATE_DIRECTORY; cat row; stat -c '%U %a' . row", "3 nobody 700 nobody 600")
		for name, on := range c.machineOf("dynamic.service", "tied.service", "named@1.service") {
			if on != machine {
				t.Fatalf("%s is on %s, want %s", name, on, machine)
			}
		}
	}
	leavesNothing := func(machine string) {
		t.Helper()
		c.eventually(machine+" has no directory left", soon, func() (string, bool) {
			left, _ := c.on(machine, "sh", "-c", "cd /var/lib; ls -d dynamic* named/* private/dyn* private/apart/* 2>/dev/null")
			return left, left == ""
		})
	}
	check("m2")
	if r := c.try("machine", "drain", "m2"); r.code != 0 || strings.Contains(r.stderr, "warning") {
		t.Fatalf("drain: %v", r)
	}
	check("m1")
	c.wantSeenBy("fresh.service", "ls /var/lib/fresh", "log")
	leavesNothing("m2")
	c.ctl("machine", "restore", "m2")

	c.must("m2", "mount", "-t", "tmpfs", "-o", "size=4m", "none", "/var/lib/named")
	if r := c.try("machine", "drain", "m1"); r.code == 0 || !strings.Contains(r.stderr, "can't take /var/lib/named/1") {
		t.Fatalf("drain to a machine without room: %v", r)
	}
	c.ctl("machine", "restore", "m1")
	c.wantSeenBy("named@1.service", "cat $STATE_DIRECTORY/row", "3")
	c.must("m2", "umount", "/var/lib/named")
	c.ctl("restart", "named@1") // a change of the unit ends the refusal
	c.ctl("move", "named@1", "m2")
	check("m2")
	leavesNothing("m1")

	c.ctl("machine", "reboot", "--yes", "m2")
	check("m1")
	if problems := c.ctl("volume", "problems"); problems != "" {
		t.Errorf("volume problems:\n%s", problems)
	}
}
