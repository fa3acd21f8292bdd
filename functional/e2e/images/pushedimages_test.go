package images

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/lab"
)

// keepersOf returns the machines within reach that keep the pushed image of a name without a set.
func keepersOf(c *cluster.Cluster, image string) (machines []string) {
	c.Helper()
	var all []struct {
		Name, Origin, Set string
		Machines          []struct {
			Hostname, Problem string
			Has, Keeps        bool
		}
	}
	c.Read(&all, "image", "list", "-o", "json")
	for _, i := range all {
		for _, m := range i.Machines {
			isPushedImage := i.Name == image && i.Origin == "pushed" && i.Set == ""
			isKept := m.Has && m.Keeps && m.Problem == ""
			if isPushedImage && isKept {
				machines = append(machines, m.Hostname)
			}
		}
	}
	return machines
}

// TestImagesWithoutARegistry brings a cluster to life from archives, while no machine can reach an image registry.
func TestImagesWithoutARegistry(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "pushed", Config: cluster.QuickLeases}))
	unit := func(image, machine string) string {
		return "[Container]\nImage=" + image + "\nExec=sleep infinity\nStopSignal=KILL\n[X-Cluster]\nUpdateSettle=0\n" +
			"Prefer=hostname=" + machine + "\n"
	}
	runs := func(unit, which string) {
		t.Helper()
		c.Eventually(unit+" runs "+which, 2*time.Minute, func() (string, bool) {
			r := c.Try("exec", unit, "cat", "/which")
			return r.String() + c.Try("status").Stdout, r.Stdout == which
		})
	}
	c.Ctl("start", c.File("pulled.container", unit("busybox", "m2")))
	c.Ctl("image", "pull", "busybox", "--machine", "m1")
	if said := c.Ctl("image", "pull", "busybox", "--machine", "m2"); !strings.Contains(said, "kept on m1,m2") {
		t.Errorf("a pull to a second machine says: %s", said)
	}
	c.Everywhere("nft", "add table inet test; add chain inet test out { type filter hook output priority 0; }; add rule inet test out tcp dport 5000 reject with tcp reset")

	one := testimages.ArchiveWith(c, "myapp:1", "one")
	whole, _ := os.ReadFile(one)
	c.Refused(2, []string{"ended early"}, "image", "push", c.File("cut.tar", string(whole[:len(whole)/2])))
	if said := c.Ctl("image", "push", one); !strings.Contains(said, "1 of 2 layers sent") { // machines have busybox
		t.Errorf("the first push says: %s", said)
	}
	c.Ctl("image", "push", testimages.ArchiveWith(c, "myapp:1", "theirs"), "--set", "theirs")
	keepers := keepersOf(c, "myapp:1")
	other := slices.DeleteFunc(c.Running(), func(m string) bool { return slices.Contains(keepers, m) })[0]

	// One keeper has wrong bytes, and a job that is only loaded gets its image by itself.
	c.Must(keepers[0], "sh", "-c", "for f in /var/lib/nsrun/images/layers/*/which; do [ $(cat $f) != one ] || printf two >$f; done")
	c.Ctl("load", c.File("job.container", strings.Replace(unit("myapp:1", other), "sleep infinity", "grep -x one /which",
		1)+"[Service]\nType=oneshot\n"))
	c.Must(other, "systemctl", "start", "job.service")
	c.Must(keepers[0], "sh", "-c", "for f in /var/lib/nsrun/images/layers/*/which; do [ $(cat $f) != two ] || printf one >$f; done")

	ours := c.DirWith(map[string]string{"web.container": unit("myapp:1", "m2"),
		"worker@.container": unit("myapp:1", "m1") + "Instances=1\n"})
	theirs := c.DirWith(map[string]string{"blog.container": unit("myapp:1", "m2")})
	c.Ctl("apply", "--yes", "--set", "ours", ours)
	c.Ctl("apply", "--yes", "--set", "theirs", theirs)
	runs("web", "one")
	runs("blog", "theirs")
	c.Refused(1, []string{"destroy that unit first"}, "image", "rm", "myapp:1")

	c.Ctl("scale", "worker@", "2")
	c.Ctl("image", "push", testimages.ArchiveWith(c, "myapp:1", "two"))
	c.Ctl("apply", "--yes", "--set", "ours", ours)
	runs("web", "two")

	if err := c.Lab.Kill("m2"); err != nil {
		t.Fatal(err)
	}
	runs("web", "two")
	runs("blog", "theirs")
	c.BecomeActive("pulled.service")
	c.Eventually("the dead keeper is replaced", 2*time.Minute, func() (string, bool) {
		keepers = keepersOf(c, "myapp:1")
		return fmt.Sprint(keepers), len(keepers) == 2
	})
	c.Ctl("rollback", "--set", "ours", "--yes")
	runs("web", "one")
	runs("worker@2", "one") // which the earlier release didn't have

	c.Ctl("image", "push", testimages.ArchiveWith(c, "unused:1", "unused"), "--keep", "3s")
	c.Eventually("an image that nothing names is removed", cluster.Soon, func() (string, bool) {
		said := c.Ctl("image", "list") + c.Must("m1", "nsrun", "images") + c.Must("m3", "nsrun", "images")
		return said, !strings.Contains(said, "unused")
	})
}
