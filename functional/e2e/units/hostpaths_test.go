package units

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestUnitsFindPathsAndDevices follows a unit with HostPath= through a drain, a move, a rename and
// the loss of its machine, and lets units wait for devices that clusterd's sandbox hides.
func TestUnitsFindPathsAndDevices(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "hostpaths", Machines: 4}))
	const container = "[Container]\nImage=busybox\nExec=sh -c 'trap exit TERM; sleep infinity & wait'\n"
	const player = container + "Volume=/srv/films:/films:ro\n[X-Cluster]\nHostPath=/srv/films\n"
	says := func(words string, args ...string) {
		t.Helper()
		c.Eventually(strings.Join(args, " ")+" says "+words, cluster.Failover, func() (string, bool) {
			r := c.Try(args...)
			return r.Stdout + r.Stderr, strings.Contains(r.Stdout+r.Stderr, words)
		})
	}
	c.Must("m1", "mkdir", "-p", "/srv/films")
	c.Must("m3", "sh", "-c", "mkdir -p /srv/films && echo original >/srv/films/list")
	c.Ctl("start", c.File("tv.container", player))
	says("original", "exec", "tv", "cat", "/films/list")

	c.Must("m4", "sh", "-c", "mkdir -p /srv/films && echo copy >/srv/films/list")
	says("its data (/srv/films) is on m3, which is being drained", "machine", "drain", "--dry-run", "m3")
	says("its data (/srv/films) is on m3", "move", "tv", "m1")
	c.Ctl("stop", "tv")
	c.Eventually("tv moves to the copy", cluster.Failover, func() (string, bool) {
		r := c.Try("move", "tv", "m4")
		return r.Stderr, r.Code == 0
	})
	c.Ctl("start", "tv")
	c.Ctl("destroy", "tv")
	c.Ctl("start", c.File("cinema.container", player))
	if got := c.Ctl("exec", "cinema", "cat", "/films/list"); !strings.Contains(got, "copy") {
		t.Errorf("after its move and a rename, the unit sees %q", got)
	}

	c.Refused(6, []string{"has no /dev/stick"}, "start", c.File("hub.container", container+"AddDevice=/dev/stick\n"))
	c.Must("m2", "cp", "-a", "/dev/null", "/dev/stick")
	c.BecomeActive("hub.service")
	says("has no /dev/stick, which is on m2", "explain", "hub")
	c.Must("m2", "sh", "-c", "mkdir -p /tmp/sockets /dev/shm/frames")
	c.Ctl("start", c.File("x.container", container+"Volume=/tmp/sockets:/sockets\n[X-Cluster]\nHostPath=/tmp/sockets\n"))
	says("has no /tmp/sockets, which is on m2", "explain", "x")
	c.Ctl("start", c.File("y.service", cluster.Sleeper("")+"[X-Cluster]\nHostPath=/dev/shm/frames\n"))
	says("has no /dev/shm/frames, which is on m2", "explain", "y")

	if err := c.Lab.Kill("m4"); err != nil {
		t.Fatal(err)
	}
	says("its data (/srv/films) is on m4, which is dead", "status", "cinema")
	c.Ctl("machine", "remove", "--yes", "m4")
	says("was lost when m4 was removed", "status", "cinema")
	c.Ctl("volume", "promote", "--yes", "/srv/films")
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
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "composepaths", Machines: 3}))
	c.Must("m1", "mkdir", "-p", "/srv/films")
	c.Must("m3", "sh", "-c", "mkdir -p /srv/films /dev/dri && echo films >/srv/films/list")
	c.Ctl("apply", "--yes", c.File("compose.yaml", pathsProject))
	for _, m := range c.Running() {
		c.Must(m, "test", "-d", "/srv/all logs")
	}
	c.Ctl("exec", "home-notes", "--", "sh", "-c", "echo notes >/data/list")
	c.Must("m2", "mkdir", "/dev/dri")
	haveTheirData := func(version string) {
		t.Helper()
		for name, data := range map[string]string{"home-tv": "films", "home-notes": "notes"} {
			c.Eventually(name+" has its data", cluster.Failover, func() (string, bool) {
				r := c.Try("exec", name, "--", "sh", "-c", "echo $V $(cat /data/list)")
				return r.String(), strings.TrimSpace(r.Stdout) == version+" "+data
			})
		}
	}
	haveTheirData("one")
	c.Ctl("apply", "--yes", c.File("compose.yaml", strings.ReplaceAll(pathsProject, "V: one", "V: two")))
	haveTheirData("two")

	if err := c.Lab.Kill("m3"); err != nil {
		t.Fatal(err)
	}
	for name, path := range map[string]string{"home-tv": "/srv/films", "home-notes": "/srv/all new"} {
		c.Eventually(name+" waits", cluster.Failover, func() (string, bool) {
			r := c.Try("explain", name)
			return r.String(), strings.Contains(r.Stdout, "its data ("+path+") is on m3") && strings.Contains(r.Stdout, "is dead")
		})
	}
	if err := c.Lab.Start(t.Context(), "m3"); err != nil {
		t.Fatal(err)
	}
	c.Must("m3", "mkdir", "-p", "/dev/dri")
	haveTheirData("two")
	c.Must("m2", "test", "!", "-e", "/srv/all new")
}
