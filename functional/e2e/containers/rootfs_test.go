package containers

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// mounts is what a machine has mounted where, except for what it mounts for
// systemd's units, such as a credentials directory.
func mounts(c *cluster.Cluster, machine string) string {
	c.Helper()
	return c.Must(machine, "sh", "-c", "findmnt -rno TARGET,FSTYPE | grep -v ' autofs$' | grep -v '^/run/' | sort")
}

// cleared removes a directory of a machine at the test's end, with what is
// mounted in it.
func cleared(c *cluster.Cluster, machine, dir, mounted string) {
	c.Helper()
	c.Cleanup(func() {
		script := "umount " + mounted + " 2>/dev/null; rm -rf --one-file-system " + dir
		if _, err := c.Lab.Shell(context.Background(), machine, []string{"sh", "-c", script}, nil, io.Discard, io.Discard); err != nil {
			c.Errorf("on %s: %s: %v", machine, script, err)
		}
	})
}

// TestVolumeIsPrivate: a machine's mounts are shared, as systemd boots it.
// What is mounted below a volume is mounted on its own side only.
func TestVolumeIsPrivate(t *testing.T) {
	c := cluster.Borrow(t)
	const name = "b05-private.service"
	c.Everywhere("mkdir", "-p", "/srv/b05")
	machine := onOneMachine(c, name, `[Container]
Image=busybox
AddCapability=SYS_ADMIN
Volume=/srv/b05:/d
Exec=sh -c "mkdir -p /d/in /d/out && mount -t tmpfs none /d/in && echo evil >/d/in/file && echo mounted; while ! grep -q ' /d/out ' /proc/self/mountinfo && [ ! -e /d/end ]; do sleep 0.1; done; grep -c -e ' /d/out ' -e ' shared:' -e ' master:' /proc/self/mountinfo; sleep infinity"
`)
	cleared(c, machine, "/srv/b05", "/srv/b05/in /srv/b05/out")
	says := func(what, word string) {
		t.Helper()
		c.Eventually(what, cluster.Soon, func() (string, bool) {
			seen := c.Ctl("journal", name)
			return seen, strings.Contains(seen, "]: "+word+"\n") || strings.HasSuffix(seen, "]: "+word)
		})
	}
	says("it has mounted", "mounted")
	c.Must(machine, "sh", "-c", "mount -t tmpfs none /srv/b05/out && touch /srv/b05/end")
	says("it sees no mount of the machine's, and shares none", "0")
	if out := c.Must(machine, "sh", "-c", "ls -A /srv/b05/in; grep ' /srv/b05/in ' /proc/self/mountinfo || true"); out != "" {
		t.Errorf("a container's mount is on the machine: %s", out)
	}
	c.Must(machine, "umount", "/srv/b05/out")
	before := mounts(c, machine)
	c.Ctl("destroy", name)
	if strings.Contains(mounts(c, machine), "/srv/b05") {
		t.Errorf("left after destroying:\n%s\nbefore:\n%s", mounts(c, machine), before)
	}
}

// TestRootDirectory: a root directory that holds a static binary runs, by
// hand and as a unit, and nothing of that is seen from outside.
func TestRootDirectory(t *testing.T) {
	c := cluster.Borrow(t)
	const name = "b07-root.service"
	var machine string
	for _, m := range c.Machines() {
		machine = m.Hostname
		cleared(c, machine, "/srv/b07", "")
		c.Must(machine, "sh", "-c", "mkdir -p /srv/b07/bin /srv/b07/dev /srv/b07/tmp && cp $(command -v busybox) /srv/b07/bin/busybox")
	}
	before := mounts(c, machine)
	for _, flags := range []string{"--rootfs /srv/b07", "--userns=host --rootfs /srv/b07", "--network=host --rootfs /srv/b07", "--rootfs /srv/b07:O"} {
		if out := c.Must(machine, "sh", "-c", "nsrun run --rm "+flags+" /bin/busybox echo ok"); out != "ok" {
			t.Errorf("%s: %s", flags, out)
		}
	}
	if after := mounts(c, machine); after != before {
		t.Errorf("mounts before:\n%s\nafter:\n%s", before, after)
	}

	machine = onOneMachine(c, name, "[Container]\nRootfs=/srv/b07\nTmpfs=/tmp\nExec=/bin/busybox sh -c \"echo here >/tmp/file; exec /bin/busybox sleep 7777\"\n")
	if out := c.Must(machine, "sh", "-c", "ls -A /srv/b07/dev /srv/b07/tmp | grep -v :$ || true"); out != "" {
		t.Errorf("seen from outside: %s", out)
	}
	stopsCleanly(c, machine, name)
	c.Ctl("destroy", name)
	if strings.Contains(mounts(c, machine), "/srv/b07") {
		t.Errorf("left after destroying:\n%s", mounts(c, machine))
	}
}
