package functional

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestUnitsFindPathsAndDevices follows a unit with HostPath= through a drain, a move, a rename and
// the loss of its machine, and lets units wait for devices that clusterd's sandbox hides.
//
//test:retry after its faults, a busy host can make a healthy machine miss its lease
func TestUnitsFindPathsAndDevices(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "hostpaths", Machines: 4})
	const container = "[Container]\nImage=busybox\nExec=sh -c 'trap exit TERM; sleep infinity & wait'\n"
	const player = container + "Volume=/srv/films:/films:ro\n[X-Cluster]\nHostPath=/srv/films\n"
	says := func(words string, args ...string) {
		t.Helper()
		c.eventually(strings.Join(args, " ")+" says "+words, failover, func() (string, bool) {
			r := c.try(args...)
			return r.stdout + r.stderr, strings.Contains(r.stdout+r.stderr, words)
		})
	}
	c.must("m1", "mkdir", "-p", "/srv/films")
	c.must("m3", "sh", "-c", "mkdir -p /srv/films && echo original >/srv/films/list")
	c.ctl("start", c.file("tv.container", player))
	says("original", "exec", "tv", "cat", "/films/list")

	c.must("m4", "sh", "-c", "mkdir -p /srv/films && echo copy >/srv/films/list")
	says("its data (/srv/films) is on m3, which is being drained", "machine", "drain", "--dry-run", "m3")
	says("its data (/srv/films) is on m3", "move", "tv", "m1")
	c.ctl("stop", "tv")
	c.eventually("tv moves to the copy", failover, func() (string, bool) {
		r := c.try("move", "tv", "m4")
		return r.stderr, r.code == 0
	})
	c.ctl("start", "tv")
	c.ctl("destroy", "tv")
	c.ctl("start", c.file("cinema.container", player))
	if got := c.ctl("exec", "cinema", "cat", "/films/list"); !strings.Contains(got, "copy") {
		t.Errorf("after its move and a rename, the unit sees %q", got)
	}

	const founder = container + "Volume=/srv/all new:/data\n[X-Cluster]\nHostPath=\"/srv/all new\"\n"
	c.ctl("start", c.file("one.container", founder), c.file("two.container", founder))
	c.ctl("exec", "one", "touch", "/data/shared")
	c.ctl("exec", "two", "ls", "/data/shared")
	c.ctl("destroy", "one", "two")

	c.refused(6, []string{"has no /dev/stick"}, "start", c.file("hub.container", container+"AddDevice=/dev/stick\n"))
	c.must("m2", "cp", "-a", "/dev/null", "/dev/stick")
	c.becomeActive("hub.service")
	says("has no /dev/stick, which is on m2", "explain", "hub")
	c.must("m2", "sh", "-c", "mkdir -p /tmp/sockets")
	c.ctl("start", c.file("x.service", sleeper("")+"[X-Cluster]\nHostPath=/tmp/sockets\n"))
	says("has no /tmp/sockets, which is on m2", "explain", "x")

	if err := c.lab.Kill("m4"); err != nil {
		t.Fatal(err)
	}
	says("its data (/srv/films) is on m4, which is dead", "status", "cinema")
	c.ctl("machine", "remove", "--yes", "m4")
	says("original", "exec", "cinema", "cat", "/films/list")
}
