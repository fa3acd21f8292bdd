package workloads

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
	"slices"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/customers"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// agingProject has a web server that each release replaces, and a database that stays.
const agingProject = `name: site
services:
  web:
    image: IMAGE
    restart: always
    command: /store relay db
    x-cluster: {Route: site.example.test OPTION, RoutePort: 8080, UpdateSettle: 0}
  db:
    image: site:0
    restart: always
    command: /store synced /data
    volumes: ["data:/data"]
    x-cluster: {UpdateSettle: 0}
volumes:
  data:
    x-cluster: {Copies: 2}
`

// ReleaseSize is what is new in the image of a release.
type ReleaseSize struct{ files, fileBytes int }

var (
	// 500 of these have more files than a disk of 2 GiB has inodes.
	SmallRelease = ReleaseSize{files: 300, fileBytes: 100}
	LargeRelease = ReleaseSize{files: 48, fileBytes: 1 << 20}
)

// AgingSite is a store that gets one release after another.
type AgingSite struct {
	*cluster.Cluster
	Deployer []string // the flags with which releases are made
	Front    string   // the machine whose ingress customers call
	// Keep is how long an unused image stays. If it is set, all images are pushed.
	Keep     string
	Releases int
	Orders   []customers.Order

	Option, RootPEM, workDir string
	base                     v1.Image
	now                      func() time.Time
}

// OpenAgingSite deploys the store, with an option for its route. now is the cluster's date.
func OpenAgingSite(c *cluster.Cluster, deployer []string, option string, now func() time.Time) *AgingSite {
	s := &AgingSite{Cluster: c, Deployer: deployer, Front: "m1", Option: option, workDir: c.TempDir(), now: now}
	s.RootPEM = c.Ctl("ingress", "ca", "--domains=")
	program, err := os.ReadFile(needs.Built(c, "bin/helpers/store", "lab-helpers"))
	c.Check(err)
	busybox, err := lab.Busybox(c.Context())
	c.Check(err)
	s.base = s.withLayer(busybox, map[string][]byte{"store": program})
	s.deploy(SmallRelease)
	storage.InSync(c, "site_data")
	s.HasAllOrders()
	return s
}

func (s *AgingSite) withLayer(base v1.Image, files map[string][]byte) v1.Image {
	var packed bytes.Buffer
	zip, _ := gzip.NewWriterLevel(&packed, gzip.BestSpeed) // the level is valid
	archive := tar.NewWriter(zip)
	for name, content := range files {
		s.Check(archive.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(content))}))
		_, err := archive.Write(content)
		s.Check(err)
	}
	s.Check(errors.Join(archive.Close(), zip.Close()))
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(packed.Bytes())), nil
	})
	s.Check(err)
	image, err := mutate.AppendLayers(base, layer)
	s.Check(err)
	return image
}

// Image has a new layer, with a text in /release.
func (s *AgingSite) Image(release string, size ReleaseSize) v1.Image {
	files := map[string][]byte{"release": []byte(release)}
	for i := range size.files {
		content := make([]byte, size.fileBytes)
		rand.Read(content)
		files[fmt.Sprint("asset", i)] = content
	}
	return s.withLayer(s.base, files)
}

// Archive writes what docker save would, in place of the last archive.
func (s *AgingSite) Archive(tag string, image v1.Image) (file string) {
	reference, err := name.NewTag(tag)
	s.Check(err)
	file = filepath.Join(s.workDir, "image.tar")
	s.Check(tarball.WriteToFile(file, reference, image))
	return file
}

// AsDeployer puts the flags of the site's deployer before the arguments of clusterctl.
func (s *AgingSite) AsDeployer(args ...string) []string { return slices.Concat(s.Deployer, args) }

// Release deploys the next release.
func (s *AgingSite) Release(size ReleaseSize) {
	s.Releases++
	s.deploy(size)
}

// deploy pushes a large image, and every second small one. Machines pull the others.
func (s *AgingSite) deploy(size ReleaseSize) {
	number := fmt.Sprint(s.Releases)
	tag := "site:" + number
	image := s.Image(number, size)
	push := s.AsDeployer("image", "push", "--set", "site")
	switch {
	case s.Keep != "":
		s.Ctl(append(push, "--keep", s.Keep, s.Archive(tag, image))...)
	case s.Releases%2 == 0 || size == LargeRelease:
		s.Ctl(append(push, s.Archive(tag, image))...)
	default:
		s.Check(s.Lab.Push(s.Context(), map[string]v1.Image{"library/" + tag: image}))
	}
	project := strings.NewReplacer("IMAGE", tag, "OPTION", s.Option).Replace(agingProject)
	if s.Option == "confirm=no" {
		project = strings.Replace(project, "Copies: 2", "Copies: 2, MaxLoss: 1min", 1)
	}
	s.Check(os.WriteFile(filepath.Join(s.workDir, "compose.yaml"), []byte(project), 0o644))
	s.Ctl(s.AsDeployer("apply", "--yes", filepath.Join(s.workDir, "compose.yaml"))...)
	if got := s.Ctl(s.AsDeployer("exec", "site-web", "cat", "/release")...); got != number {
		s.Fatalf("after release %s, the site runs the image %q", number, got)
	}
}

// Client returns the site as its customers call it.
func (s *AgingSite) Client() customers.Site {
	return customers.Site{
		Lab: s.Lab, Address: cluster.PublicAddress(s.Front), URL: "https://site.example.test/", RootPEM: s.RootPEM,
		Timeout: 70 * time.Second, Now: s.now,
	}
}

// Admit starts a customer, who orders until the test ends at the latest.
func (s *AgingSite) Admit() *customers.Crowd {
	crowd := s.Client().Start(s.Context(), customers.Load{Customers: 1, Pause: 2 * time.Second})
	s.Cleanup(func() { crowd.Abort() })
	return crowd
}

// ServesThroughout has new customers place orders during some work. None may fail.
func (s *AgingSite) ServesThroughout(work func()) {
	crowd := s.Admit()
	begun := time.Now()
	work()
	s.Eventually("an order is answered", cluster.RecoveryLimit, func() (string, bool) {
		err := crowd.Steady(1, begun.Add(-time.Second))
		return fmt.Sprint(err), err == nil
	})
	s.Orders = append(s.Orders, AllConfirmed(s.Cluster, "until release "+fmt.Sprint(s.Releases), crowd)...)
}

// HasAllOrders checks that the site has kept its confirmed orders.
func (s *AgingSite) HasAllOrders() {
	s.Helper()
	var stored []string
	s.Eventually("the site lists its orders", cluster.RecoveryLimit, func() (string, bool) {
		var err error
		stored, err = s.Client().Stored(s.Context(), "")
		return fmt.Sprint(err), err == nil
	})
	if lost := customers.Lost(s.Orders, stored); len(lost) > 0 {
		s.Errorf("%d confirmed orders are lost; the first: %v", len(lost), lost[0])
	}
}
