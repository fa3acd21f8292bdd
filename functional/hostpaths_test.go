package functional

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestUnitsFindPathsAndDevices follows a unit with HostPath= through a drain, a move, a rename and
// the loss of its machine, and lets units wait for devices that clusterd's sandbox hides.
func TestUnitsFindPathsAndDevices(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "hostpaths", Machines: 4}))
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

	c.refused(6, []string{"has no /dev/stick"}, "start", c.file("hub.container", container+"AddDevice=/dev/stick\n"))
	c.must("m2", "cp", "-a", "/dev/null", "/dev/stick")
	c.becomeActive("hub.service")
	says("has no /dev/stick, which is on m2", "explain", "hub")
	c.must("m2", "sh", "-c", "mkdir -p /tmp/sockets /dev/shm/frames")
	c.ctl("start", c.file("x.container", container+"Volume=/tmp/sockets:/sockets\n[X-Cluster]\nHostPath=/tmp/sockets\n"))
	says("has no /tmp/sockets, which is on m2", "explain", "x")
	c.ctl("start", c.file("y.service", sleeper("")+"[X-Cluster]\nHostPath=/dev/shm/frames\n"))
	says("has no /dev/shm/frames, which is on m2", "explain", "y")

	if err := c.lab.Kill("m4"); err != nil {
		t.Fatal(err)
	}
	says("its data (/srv/films) is on m4, which is dead", "status", "cinema")
	c.ctl("machine", "remove", "--yes", "m4")
	says("was lost when m4 was removed", "status", "cinema")
	c.ctl("volume", "promote", "--yes", "/srv/films")
	says("original", "exec", "cinema", "cat", "/films/list")
}

// pathsProject has a path with data, a new one, one that clusterd's sandbox hides, and a global service.
const pathsProject = `name: home
x-all: &all {image: busybox, init: true, network_mode: none, command: sleep infinity, restart: always}
services:
  tv: {<<: *all, volumes: ["/srv/films:/data"], environment: {V: one}}
  notes: {<<: *all, volumes: ["/srv/all new:/data", "/dev/dri:/dev/dri"], environment: {V: one}}
  logs: {<<: *all, volumes: ["/srv/all logs:/data"], deploy: {mode: global}}
`

// TestComposeServicesStayWithTheirPaths takes services with absolute paths through an update and
// a power cut, after which their machine boots again.
func TestComposeServicesStayWithTheirPaths(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "composepaths", Machines: 3}))
	c.must("m1", "mkdir", "-p", "/srv/films")
	c.must("m3", "sh", "-c", "mkdir -p /srv/films /dev/dri && echo films >/srv/films/list")
	c.ctl("apply", "--yes", c.file("compose.yaml", pathsProject))
	for _, m := range c.running() {
		c.must(m, "test", "-d", "/srv/all logs")
	}
	c.ctl("exec", "home-notes", "--", "sh", "-c", "echo notes >/data/list")
	c.must("m2", "mkdir", "/dev/dri")
	haveTheirData := func(version string) {
		t.Helper()
		for name, data := range map[string]string{"home-tv": "films", "home-notes": "notes"} {
			c.eventually(name+" has its data", failover, func() (string, bool) {
				r := c.try("exec", name, "--", "sh", "-c", "echo $V $(cat /data/list)")
				return r.String(), strings.TrimSpace(r.stdout) == version+" "+data
			})
		}
	}
	haveTheirData("one")
	c.ctl("apply", "--yes", c.file("compose.yaml", strings.ReplaceAll(pathsProject, "V: one", "V: two")))
	haveTheirData("two")

	if err := c.lab.Kill("m3"); err != nil {
		t.Fatal(err)
	}
	for name, path := range map[string]string{"home-tv": "/srv/films", "home-notes": "/srv/all new"} {
		c.eventually(name+" waits", failover, func() (string, bool) {
			r := c.try("explain", name)
			return r.String(), strings.Contains(r.stdout, "its data ("+path+") is on m3") && strings.Contains(r.stdout, "is dead")
		})
	}
	if err := c.lab.Start(t.Context(), "m3"); err != nil {
		t.Fatal(err)
	}
	c.must("m3", "mkdir", "-p", "/dev/dri")
	haveTheirData("two")
	c.must("m2", "test", "!", "-e", "/srv/all new")
}
