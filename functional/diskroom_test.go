package functional

import (
	"archive/tar"
	"bytes"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/clusterd/clusterd/functional/lab"
)

// smallDisks is a cluster whose machines have little room, in bytes and in inodes.
type smallDisks struct{ *cluster }

// withFiles returns an image with a further layer, which has a text in /which, and so many files of 1 KiB.
func (c smallDisks) withFiles(img v1.Image, which string, files int) v1.Image {
	var layer bytes.Buffer
	out := tar.NewWriter(&layer)
	add := func(name, text string) {
		c.check(out.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(text))}))
		fmt.Fprint(out, text)
	}
	add("which", which)
	for i := range files {
		add(fmt.Sprintf("modules/%d/%d", i/500, i), strings.Repeat("x", 1024))
	}
	c.check(out.Close())
	img, err := mutate.AppendLayers(img, static.NewLayer(layer.Bytes(), types.DockerUncompressedLayer))
	c.check(err)
	return img
}

// archive writes a new image with so many MiB of its own.
func (c smallDisks) archive(tag, which string, mib int64) (file string) {
	ref, err := name.NewTag(tag)
	c.check(err)
	file = filepath.Join(c.TempDir(), "image.tar")
	c.check(tarball.WriteToFile(file, ref, c.withFiles(c.randomImage(nil, 1, mib<<20), which, 0)))
	return file
}

// release applies a set with one unit on m1, which has the set's name.
func (c smallDisks) release(set, image string) {
	c.Helper()
	text := "[Container]\nImage=" + image + "\nExec=sleep infinity\nStopSignal=KILL\n" +
		"[X-Cluster]\nUpdateSettle=0\nMachineMetadata=hostname=m1\n"
	c.ctl("apply", "--yes", "--set", set, c.dir(map[string]string{set + ".container": text}))
}

func (c smallDisks) runs(unit, which string) {
	c.Helper()
	if got := c.ctl("exec", unit, "cat", "/which"); got != which {
		c.Fatalf("%s runs %q, want %q", unit, got, which)
	}
}

func (c smallDisks) freeMiB(machine string) int {
	free, err := strconv.Atoi(strings.Fields(c.must(machine, "df", "-m", "--output=avail", "/var"))[1])
	c.check(err)
	return free
}

// TestRoomIsTakenFromWhatIsKept fills disks of 1 GiB with the images of old releases.
func TestRoomIsTakenFromWhatIsKept(t *testing.T) {
	takeTurn(t)
	c := smallDisks{ownCluster(t, lab.Options{Name: "kept", Machines: 2, Machine: lab.Kind{DiskBytes: 1 << 30}})}
	for _, m := range []string{"m1", "m2"} { // four images of 60 MiB fit above the 256 MiB that stay free
		c.eventually(m+" has allocated the registry's two logs", failover, func() (string, bool) {
			said := c.must(m, "find", "/var/lib/clusterd", "-size", "+50M")
			return said, len(strings.Fields(said)) == 2
		})
		c.must(m, "fallocate", "-l", fmt.Sprint(c.freeMiB(m)-545, "M"), "/var/ballast")
	}
	c.oldReleasesGiveWay()
}

// TestUnusedImagesGiveWay fills the inodes of a disk of 1 GiB with pulled releases, and its bytes with a volume.
func TestUnusedImagesGiveWay(t *testing.T) {
	takeTurn(t)
	c := smallDisks{ownCluster(t, lab.Options{Name: "unused", Machines: 2, Machine: lab.Kind{DiskBytes: 1 << 30}})}
	c.inodesCount()
	c.dataOutranksImages()
}

func (c smallDisks) oldReleasesGiveWay() {
	var first string
	for i := 1; i <= 6; i++ {
		file := c.archive("big:1", fmt.Sprint("big", i), 60)
		if i == 1 {
			first = file
		}
		c.ctl("image", "push", file)
		c.release("shop", "big:1")
	}
	c.runs("shop", "big6")
	c.eventually("an event tells of the oldest release", soon, func() (string, bool) {
		said := c.ctl("events")
		return said, strings.Contains(said, "release 1 of shop is no longer a rollback target")
	})
	c.Log(c.ctl("image", "list"), c.try("events").stdout)

	before := c.identity("m1", "shop.service")
	c.refused(1, []string{"given up for lack of space"}, "rollback", "--set", "shop", "1", "--yes")
	c.refused(1, []string{"given up for lack of space"}, "rollback", "shop", "1")
	if c.identity("m1", "shop.service") != before {
		c.Error("a refused rollback has restarted the unit")
	}

	other := c.archive("blog:1", "blog", 100)
	deployer := c.as("ci", "deployer", "--set", "blog")
	c.refused(1, []string{"no space left"}, append(deployer, "image", "push", other)...)
	c.refused(1, []string{"no space left"}, "image", "push", c.archive("huge:1", "huge", 250))
	c.ctl("rollback", "--set", "shop", "3", "--yes") // neither push has displaced it
	c.runs("shop", "big3")

	c.ctl("image", "push", other, "--set", "blog")
	c.ctl("rollback", "--set", "shop", "6", "--yes") // the release before
	c.runs("shop", "big6")
	c.ctl("image", "rm", "blog:1", "--set", "blog")

	c.ctl("image", "push", first)
	c.ctl("rollback", "--set", "shop", "1", "--yes")
	c.runs("shop", "big1")
}

func (c smallDisks) inodesCount() {
	base, err := lab.Busybox(c.Context())
	c.check(err)
	for i := 1; i <= 6; i++ {
		tag := fmt.Sprint("node:", i)
		c.check(c.lab.Push(c.Context(), map[string]v1.Image{"library/" + tag: c.withFiles(base, tag, 15_000)}))
		c.release("node", tag)
	}
	c.runs("node", "node:6")
	c.eventually("status warns of the inodes", soon, func() (string, bool) {
		said := strings.Join(strings.Fields(c.try("status").stdout), " ")
		return said, strings.Contains(said, "% full (inodes); its largest users: images (")
	})
	c.Log(c.try("status").stdout)
	said, _ := c.on("m1", "clusterctl", "doctor", "--here")
	c.Log(said)
	for line := range strings.Lines(said) {
		if strings.Contains(line, "used (inodes)") && strings.Contains(line, "good") {
			c.Errorf("doctor says: %s", line)
		}
	}
	if !strings.Contains(said, "used (inodes)") {
		c.Errorf("doctor says nothing of inodes:\n%s", said)
	}

	// m2 has room, so only their age counts there.
	c.check(c.lab.Push(c.Context(), map[string]v1.Image{
		"library/stale:1": c.withFiles(base, "stale", 0), "library/recent:1": c.withFiles(base, "recent", 0),
	}))
	c.must("m2", "nsrun", "pull", "-q", "stale:1", "recent:1")
	const date = "find /var/lib/nsrun/images/refs/docker.io/library/%s -type f -exec touch -d '%d days ago' {} +"
	c.must("m1", "sh", "-c", fmt.Sprintf(date, "node", 30))
	c.must("m2", "sh", "-c", fmt.Sprintf(date, "stale", 15)+";"+fmt.Sprintf(date, "recent", 13))
	c.must("m2", "systemctl", "restart", "clusterd") // it would look within the hour
	c.eventually("unused images go by themselves", 3*time.Minute, func() (string, bool) {
		said := c.must("m2", "nsrun", "images") + c.try("status").stdout
		return said, !strings.Contains(said, "stale") && !strings.Contains(said, "full")
	})
	c.must("m2", "nsrun", "image", "inspect", "recent:1")
	c.must("m1", "nsrun", "image", "inspect", "node:5") // the release before
}

func (c smallDisks) dataOutranksImages() {
	const dataMiB = 300
	data := filepath.Join(c.TempDir(), "data.tar")
	if code, said := c.shell(c.TempDir(), fmt.Sprintf("head -c %dM /dev/urandom >file && tar -cf %s file", dataMiB, data)); code != 0 {
		c.Fatal(said)
	}
	c.check(c.lab.Push(c.Context(), map[string]v1.Image{"library/unused:1": c.randomImage(nil, 1, 100<<20)}))
	for _, m := range []string{"m1", "m2"} {
		c.must(m, "nsrun", "pull", "-q", "unused:1")
		if free := c.freeMiB(m); free >= dataMiB {
			c.must(m, "fallocate", "-l", fmt.Sprint(free-dataMiB+20, "M"), "/var/ballast2")
		}
	}
	c.ctl("volume", "import", "data", data, "--machine", "m1")
	sum := c.must("m1", "sh", "-c", "cksum </var/lib/nsrun/volumes/data/file")
	c.ctl("volume", "move", "data", "m2")
	if got := c.must("m2", "sh", "-c", "cksum </var/lib/nsrun/volumes/data/file"); got != sum {
		c.Errorf("the volume has arrived as %s, want %s", got, sum)
	}
	c.runs("node", "node:6")
}
