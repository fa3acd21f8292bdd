package functional

import (
	"archive/tar"
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/clusterd/clusterd/functional/lab"
)

// archiveWith writes what docker save would: busybox, and a layer with a text in /which.
func (c *cluster) archiveWith(tag, which string) (file string) {
	c.Helper()
	var layer bytes.Buffer
	out := tar.NewWriter(&layer)
	_ = out.WriteHeader(&tar.Header{Name: "which", Mode: 0o644, Size: int64(len(which))}) // a buffer can't fail
	fmt.Fprint(out, which)
	out.Close()
	img, err := lab.Busybox(c.Context())
	if err == nil {
		img, err = mutate.AppendLayers(img, static.NewLayer(layer.Bytes(), types.DockerUncompressedLayer))
	}
	ref, _ := name.NewTag(tag)
	if file = filepath.Join(c.TempDir(), which+".tar"); err == nil {
		err = tarball.WriteToFile(file, ref, img)
	}
	if err != nil {
		c.Fatal(err)
	}
	return file
}

// keepersOf returns the machines within reach that keep the pushed image of a name without a set.
func (c *cluster) keepersOf(image string) (machines []string) {
	c.Helper()
	var all []struct {
		Name, Origin, Set string
		Machines          []struct {
			Hostname, Problem string
			Has, Keeps        bool
		}
	}
	c.read(&all, "image", "list", "-o", "json")
	for _, i := range all {
		for _, m := range i.Machines {
			if i.Name == image && i.Origin == "pushed" && i.Set == "" && m.Has && m.Keeps && m.Problem == "" {
				machines = append(machines, m.Hostname)
			}
		}
	}
	return machines
}

// TestImagesWithoutARegistry brings a cluster to life from archives, while no machine can reach an image registry.
func TestImagesWithoutARegistry(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "pushed", Config: quickLeases}))
	unit := func(image, machine string) string {
		return "[Container]\nImage=" + image + "\nExec=sleep infinity\nStopSignal=KILL\n[X-Cluster]\nUpdateSettle=0\nPrefer=hostname=" + machine + "\n"
	}
	runs := func(unit, which string) {
		t.Helper()
		c.eventually(unit+" runs "+which, 2*time.Minute, func() (string, bool) {
			r := c.try("exec", unit, "cat", "/which")
			return r.String() + c.try("status").stdout, r.stdout == which
		})
	}
	c.ctl("start", c.file("pulled.container", unit("busybox", "m2")))
	c.ctl("image", "pull", "busybox", "--machine", "m1")
	if said := c.ctl("image", "pull", "busybox", "--machine", "m2"); !strings.Contains(said, "kept on m1,m2") {
		t.Errorf("a pull to a second machine says: %s", said)
	}
	c.everywhere("nft", "add table inet test; add chain inet test out { type filter hook output priority 0; }; add rule inet test out tcp dport 5000 reject with tcp reset")

	one := c.archiveWith("myapp:1", "one")
	whole, _ := os.ReadFile(one)
	c.refused(2, []string{"ended early"}, "image", "push", c.file("cut.tar", string(whole[:len(whole)/2])))
	if said := c.ctl("image", "push", one); !strings.Contains(said, "1 of 2 layers sent") { // machines have busybox
		t.Errorf("the first push says: %s", said)
	}
	c.ctl("image", "push", c.archiveWith("myapp:1", "theirs"), "--set", "theirs")
	keepers := c.keepersOf("myapp:1")
	other := slices.DeleteFunc(c.running(), func(m string) bool { return slices.Contains(keepers, m) })[0]

	// One keeper has wrong bytes, and a job that is only loaded gets its image by itself.
	c.must(keepers[0], "sh", "-c", "for f in /var/lib/nsrun/images/layers/*/which; do [ $(cat $f) != one ] || printf two >$f; done")
	c.ctl("load", c.file("job.container", strings.Replace(unit("myapp:1", other), "sleep infinity", "grep -x one /which", 1)+"[Service]\nType=oneshot\n"))
	c.must(other, "systemctl", "start", "job.service")
	c.must(keepers[0], "sh", "-c", "for f in /var/lib/nsrun/images/layers/*/which; do [ $(cat $f) != two ] || printf one >$f; done")

	ours := c.dir(map[string]string{"web.container": unit("myapp:1", "m2"), "worker@.container": unit("myapp:1", "m1") + "Instances=1\n"})
	theirs := c.dir(map[string]string{"blog.container": unit("myapp:1", "m2")})
	c.ctl("apply", "--yes", "--set", "ours", ours)
	c.ctl("apply", "--yes", "--set", "theirs", theirs)
	runs("web", "one")
	runs("blog", "theirs")
	c.refused(1, []string{"destroy that unit first"}, "image", "rm", "myapp:1")

	c.ctl("scale", "worker@", "2")
	c.ctl("image", "push", c.archiveWith("myapp:1", "two"))
	c.ctl("apply", "--yes", "--set", "ours", ours)
	runs("web", "two")

	if err := c.lab.Kill("m2"); err != nil {
		t.Fatal(err)
	}
	runs("web", "two")
	runs("blog", "theirs")
	c.becomeActive("pulled.service")
	c.eventually("the dead keeper is replaced", 2*time.Minute, func() (string, bool) {
		keepers = c.keepersOf("myapp:1")
		return fmt.Sprint(keepers), len(keepers) == 2
	})
	c.ctl("rollback", "--set", "ours", "--yes")
	runs("web", "one")
	runs("worker@2", "one") // which the earlier release didn't have

	c.ctl("image", "push", c.archiveWith("unused:1", "unused"), "--keep", "3s")
	c.eventually("an image that nothing names is removed", soon, func() (string, bool) {
		said := c.ctl("image", "list") + c.must("m1", "nsrun", "images") + c.must("m3", "nsrun", "images")
		return said, !strings.Contains(said, "unused")
	})
}
