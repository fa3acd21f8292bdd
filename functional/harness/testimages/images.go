package testimages

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/clusterd/clusterd/functional/e2e/popularimages"
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// Push makes an image, puts it into the lab's registry, and pulls it on each machine.
func Push(c *cluster.Cluster, recipe popularimages.Recipe) {
	c.Helper()
	PushAs(c, recipe.Name, ImageOf(c, recipe))
}

// ImageOf builds the image of a recipe.
func ImageOf(c *cluster.Cluster, recipe popularimages.Recipe) v1.Image {
	c.Helper()
	needs.Program(c, "debootstrap", "debootstrap")
	path := filepath.Join(c.TempDir(), recipe.Name+".tar")
	f, err := os.Create(path)
	c.Check(err)
	defer f.Close()
	c.Check(popularimages.DefaultCache().Write(c.Context(), recipe, f))
	image, err := tarball.ImageFromPath(path, nil)
	c.Check(err)
	return image
}

// PushAs puts an image into the lab's registry as NAME:latest.
func PushAs(c *cluster.Cluster, name string, image v1.Image) {
	c.Helper()
	if err := c.Lab.Push(c.Context(), map[string]v1.Image{"library/" + name + ":latest": image}); err != nil {
		c.Fatalf("push the image %s: %v", name, err)
	}
	// All machines share the processors: four pulls at once would make web servers miss their start timeout.
	for _, m := range c.Running() {
		c.Must(m, "nsrun", "pull", "-q", name)
	}
}

// RandomImage adds layers, each with one file of random bytes, to an image; nil is busybox.
func RandomImage(c *cluster.Cluster, img v1.Image, layers int, fileBytes int64) v1.Image {
	c.Helper()
	var err error
	if img == nil {
		img, err = lab.Busybox(c.Context())
		c.Check(err)
	}
	for range layers {
		var packed bytes.Buffer
		zip, _ := gzip.NewWriterLevel(&packed, gzip.NoCompression) // all levels store random bytes as they are
		archive := tar.NewWriter(zip)
		c.Check(archive.WriteHeader(&tar.Header{Name: rand.Text(), Mode: 0o644, Size: fileBytes}))
		_, err = io.CopyN(archive, rand.Reader, fileBytes)
		c.Check(errors.Join(err, archive.Close(), zip.Close()))
		layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
			return io.NopCloser(bytes.NewReader(packed.Bytes())), nil
		}, tarball.WithMediaType(types.OCILayer))
		c.Check(err)
		img, err = mutate.AppendLayers(img, layer)
		c.Check(err)
	}
	return img
}

// ArchiveWith writes what docker save would: busybox, and a layer with a text in /which.
func ArchiveWith(c *cluster.Cluster, tag, which string) (file string) {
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

// PushWhich points a tag of the lab's registry at another image, one that prints which
// image it is.
func PushWhich(c *cluster.Cluster, tag, which string) {
	c.Helper()
	img, err := lab.Busybox(c.Context())
	if err != nil {
		c.Fatal(err)
	}
	config, err := img.ConfigFile()
	if err != nil {
		c.Fatal(err)
	}
	config = config.DeepCopy()
	config.Config.Env = append(config.Config.Env, "WHICH="+which)
	if img, err = mutate.ConfigFile(img, config); err != nil {
		c.Fatal(err)
	}
	if err := c.Lab.Push(c.Context(), map[string]v1.Image{tag: img}); err != nil {
		c.Fatal(err)
	}
}

// DatabasesImage is pgshop's with pgbench, amcheck, streaming replication and SQLite.
var DatabasesImage = popularimages.Recipe{Name: "databases", Only: "/only", Steps: strings.NewReplacer(
	"packages php-cli", "packages sqlite3 php-cli",
	"psql pg_isready;", "psql pg_isready pgbench pg_basebackup;",
	`programs="/bin/sh `, `programs="/bin/sh /usr/bin/sqlite3 $pg/lib/amcheck.so $pg/lib/libpqwalreceiver.so `,
).Replace(popularimages.PGShop().Steps)}
