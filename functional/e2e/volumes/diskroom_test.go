package volumes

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
	"github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/harness/webclient"
	"github.com/clusterd/clusterd/functional/lab"
)

// smallDisks is a cluster whose machines have little room, in bytes and in inodes.
type smallDisks struct{ *cluster.Cluster }

// withFiles returns an image with a further layer, which has a text in /which, and so many files of 1 KiB.
func (c smallDisks) withFiles(img v1.Image, which string, files int) v1.Image {
	var layer bytes.Buffer
	out := tar.NewWriter(&layer)
	add := func(name, text string) {
		c.Check(out.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(text))}))
		fmt.Fprint(out, text)
	}
	add("which", which)
	for i := range files {
		add(fmt.Sprintf("modules/%d/%d", i/500, i), strings.Repeat("x", 1024))
	}
	c.Check(out.Close())
	img, err := mutate.AppendLayers(img, static.NewLayer(layer.Bytes(), types.DockerUncompressedLayer))
	c.Check(err)
	return img
}

// archive writes a new image with so many MiB of its own.
func (c smallDisks) archive(tag, which string, mib int64) (file string) {
	ref, err := name.NewTag(tag)
	c.Check(err)
	file = filepath.Join(c.TempDir(), "image.tar")
	c.Check(tarball.WriteToFile(file, ref, c.withFiles(testimages.RandomImage(c.Cluster, nil, 1, mib<<20), which, 0)))
	return file
}

// release applies a set with one unit on m1, which has the set's name.
func (c smallDisks) release(set, image string) {
	c.Helper()
	text := "[Container]\nImage=" + image + "\nExec=sleep infinity\nStopSignal=KILL\n" +
		"[X-Cluster]\nUpdateSettle=0\nMachineMetadata=hostname=m1\n"
	c.Ctl("apply", "--yes", "--set", set, c.DirWith(map[string]string{set + ".container": text}))
}

func (c smallDisks) runs(unit, which string) {
	c.Helper()
	if got := c.Ctl("exec", unit, "cat", "/which"); got != which {
		c.Fatalf("%s runs %q, want %q", unit, got, which)
	}
}

func (c smallDisks) freeMiB(machine string) int {
	free, err := strconv.Atoi(strings.Fields(c.Must(machine, "df", "-m", "--output=avail", "/var"))[1])
	c.Check(err)
	return free
}

// TestRoomIsTakenFromWhatIsKept fills disks of 1 GiB with the images of old releases.
func TestRoomIsTakenFromWhatIsKept(t *testing.T) {
	cluster.TakeTurn(t)
	c := smallDisks{cluster.Boot(t, lab.Options{Name: "kept", Machines: 2, Machine: lab.Kind{DiskBytes: 1 << 30}})}
	for _, m := range []string{"m1", "m2"} { // four images of 60 MiB fit above the 256 MiB that stay free
		c.Eventually(m+" has allocated the registry's two logs", cluster.Failover, func() (string, bool) {
			said := c.Must(m, "find", "/var/lib/clusterd", "-size", "+50M")
			return said, len(strings.Fields(said)) == 2
		})
		c.Must(m, "fallocate", "-l", fmt.Sprint(c.freeMiB(m)-545, "M"), "/var/ballast")
	}
	c.oldReleasesGiveWay()
}

// TestUnusedImagesGiveWay fills the inodes of a disk of 1 GiB with pulled releases, and its bytes with a volume.
func TestUnusedImagesGiveWay(t *testing.T) {
	cluster.TakeTurn(t)
	c := smallDisks{cluster.Boot(t, lab.Options{Name: "unused", Machines: 2, Machine: lab.Kind{DiskBytes: 1 << 30}})}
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
		c.Ctl("image", "push", file)
		c.release("shop", "big:1")
	}
	c.runs("shop", "big6")
	c.Eventually("an event tells of the oldest release", cluster.Soon, func() (string, bool) {
		said := c.Ctl("events")
		return said, strings.Contains(said, "release 1 of shop is no longer a rollback target")
	})
	c.Log(c.Ctl("image", "list"), c.Try("events").Stdout)

	before := c.Identity("m1", "shop.service")
	c.Refused(1, []string{"given up for lack of space"}, "rollback", "--set", "shop", "1", "--yes")
	c.Refused(1, []string{"given up for lack of space"}, "rollback", "shop", "1")
	if c.Identity("m1", "shop.service") != before {
		c.Error("a refused rollback has restarted the unit")
	}

	other := c.archive("blog:1", "blog", 100)
	deployer := webclient.As(c.Cluster, "ci", "deployer", "--set", "blog")
	c.Refused(1, []string{"no space left"}, append(deployer, "image", "push", other)...)
	c.Refused(1, []string{"no space left"}, "image", "push", c.archive("huge:1", "huge", 250))
	c.Ctl("rollback", "--set", "shop", "3", "--yes") // neither push has displaced it
	c.runs("shop", "big3")

	c.Ctl("image", "push", other, "--set", "blog")
	c.Ctl("rollback", "--set", "shop", "6", "--yes") // the release before
	c.runs("shop", "big6")
	c.Ctl("image", "rm", "blog:1", "--set", "blog")

	c.Ctl("image", "push", first)
	c.Ctl("rollback", "--set", "shop", "1", "--yes")
	c.runs("shop", "big1")
}

func (c smallDisks) inodesCount() {
	base, err := lab.Busybox(c.Context())
	c.Check(err)
	for i := 1; i <= 6; i++ {
		tag := fmt.Sprint("node:", i)
		c.Check(c.Lab.Push(c.Context(), map[string]v1.Image{"library/" + tag: c.withFiles(base, tag, 15_000)}))
		c.release("node", tag)
	}
	c.runs("node", "node:6")
	c.Eventually("status warns of the inodes", cluster.Soon, func() (string, bool) {
		said := strings.Join(strings.Fields(c.Try("status").Stdout), " ")
		return said, strings.Contains(said, "% full (inodes); its largest users: images (")
	})
	c.Log(c.Try("status").Stdout)
	said, _ := c.On("m1", "clusterctl", "doctor", "--here")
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
	c.Check(c.Lab.Push(c.Context(), map[string]v1.Image{
		"library/stale:1": c.withFiles(base, "stale", 0), "library/recent:1": c.withFiles(base, "recent", 0),
	}))
	c.Must("m2", "nsrun", "pull", "-q", "stale:1", "recent:1")
	const date = "find /var/lib/nsrun/images/refs/docker.io/library/%s -type f -exec touch -d '%d days ago' {} +"
	c.Must("m1", "sh", "-c", fmt.Sprintf(date, "node", 30))
	c.Must("m2", "sh", "-c", fmt.Sprintf(date, "stale", 15)+";"+fmt.Sprintf(date, "recent", 13))
	c.Must("m2", "systemctl", "restart", "clusterd") // it would look within the hour
	c.Eventually("unused images go by themselves", 3*time.Minute, func() (string, bool) {
		said := c.Must("m2", "nsrun", "images") + c.Try("status").Stdout
		return said, !strings.Contains(said, "stale") && !strings.Contains(said, "full")
	})
	c.Must("m2", "nsrun", "image", "inspect", "recent:1")
	c.Must("m1", "nsrun", "image", "inspect", "node:5") // the release before
}

func (c smallDisks) dataOutranksImages() {
	const dataMiB = 300
	data := filepath.Join(c.TempDir(), "data.tar")
	if code, said := console.Shell(c.Cluster, c.TempDir(), fmt.Sprintf("head -c %dM /dev/urandom >file && tar -cf %s file", dataMiB, data)); code != 0 {
		c.Fatal(said)
	}
	c.Check(c.Lab.Push(c.Context(), map[string]v1.Image{"library/unused:1": testimages.RandomImage(c.Cluster, nil, 1,
		100<<20)}))
	for _, m := range []string{"m1", "m2"} {
		c.Must(m, "nsrun", "pull", "-q", "unused:1")
		if free := c.freeMiB(m); free >= dataMiB {
			c.Must(m, "fallocate", "-l", fmt.Sprint(free-dataMiB+20, "M"), "/var/ballast2")
		}
	}
	c.Ctl("volume", "import", "data", data, "--machine", "m1")
	sum := c.Must("m1", "sh", "-c", "cksum </var/lib/nsrun/volumes/data/file")
	c.Ctl("volume", "move", "data", "m2")
	if got := c.Must("m2", "sh", "-c", "cksum </var/lib/nsrun/volumes/data/file"); got != sum {
		c.Errorf("the volume has arrived as %s, want %s", got, sum)
	}
	c.runs("node", "node:6")
}
