package images

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/lab"
)

// The lab's Docker Hub has busybox:latest too, without the file /which.
const classicFleetUnit = `[Unit]
Description=MyApp
After=docker.service
Requires=docker.service

[Service]
TimeoutStartSec=0
ExecStartPre=-/usr/bin/docker kill web
ExecStartPre=-/usr/bin/docker rm web
ExecStartPre=/usr/bin/docker pull busybox
ExecStart=/usr/bin/docker run --name web -p 80:80 busybox httpd -f -h /
ExecStop=/usr/bin/docker stop -t 0 web

[X-Cluster]
UpdateSettle=1s
Prefer=hostname=m2
`

const fleetUnitInShell = `[Service]
ExecStart=/bin/sh -c 'exec nsrun run --rm --name idle --stop-signal KILL busybox sleep infinity'

[X-Cluster]
UpdateSettle=1s
Prefer=hostname=m2
`

func TestFleetUnitRunsAPushedImage(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "fleetimg", Config: cluster.QuickLeases}))
	runs := func(which string, machines ...string) {
		t.Helper()
		c.Eventually("both containers run "+which, 2*time.Minute, func() (string, bool) {
			said := ""
			for _, m := range machines {
				said += c.Must(m, "sh", "-c", "for c in web idle; do docker exec $c cat /which 2>/dev/null; done; true")
			}
			return said + c.Try("status").Stdout, strings.Join(strings.Fields(said), "") == which+which
		})
	}
	c.Everywhere("nsrun", "pull", "busybox")
	c.Ctl("image", "push", testimages.ArchiveWith(c, "busybox:latest", "one"))
	app := c.DirWith(map[string]string{"myapp.service": classicFleetUnit, "shell.service": fleetUnitInShell})
	c.Ctl("apply", "--yes", "--set", "app", app)
	runs("one", "m2")
	if text := c.Ctl("cat", "myapp"); strings.TrimSpace(text) != strings.TrimSpace(classicFleetUnit) {
		t.Errorf("cat prints:\n%s", text)
	}

	c.Ctl("image", "push", testimages.ArchiveWith(c, "busybox:latest", "two"))
	c.Ctl("restart", "myapp", "shell")
	runs("one", "m2")
	c.Ctl("apply", "--yes", "--set", "app", app)
	runs("two", "m2")

	invocations := func() string {
		return c.Must("m2", "systemctl", "show", "--property=InvocationID", "myapp.service", "shell.service")
	}
	before := invocations()
	c.Must("m2", "systemctl", "restart", "clusterd")
	c.BecomeActive("myapp.service", "shell.service")
	c.Ctl("apply", "--yes", "--set", "app", app)
	if after := invocations(); after != before {
		t.Errorf("a restart of clusterd and an unchanged apply restart the units: %s, then %s", before, after)
	}

	c.Ctl("rollback", "--set", "app", "--yes")
	runs("one", "m2")
	c.Check(c.Lab.Kill("m2"))
	runs("one", "m1", "m3")
}
