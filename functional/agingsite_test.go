package functional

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
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/clusterd/clusterd/functional/harness/customers"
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

// releaseSize is what is new in the image of a release.
type releaseSize struct{ files, fileBytes int }

var (
	// 500 of these have more files than a disk of 2 GiB has inodes.
	smallRelease = releaseSize{files: 300, fileBytes: 100}
	largeRelease = releaseSize{files: 48, fileBytes: 1 << 20}
)

// agingSite is a store that gets one release after another.
type agingSite struct {
	*cluster
	deployer []string // the flags with which releases are made
	front    string   // the machine whose ingress customers call
	// keep is how long an unused image stays. If it is set, all images are pushed.
	keep     string
	releases int
	orders   []customers.Order

	option, rootPEM, workDir string
	base                     v1.Image
	now                      func() time.Time
}

// openAgingSite deploys the store, with an option for its route. now is the cluster's date.
func openAgingSite(c *cluster, deployer []string, option string, now func() time.Time) *agingSite {
	s := &agingSite{cluster: c, deployer: deployer, front: "m1", option: option, workDir: c.TempDir(), now: now}
	s.rootPEM = c.ctl("ingress", "ca", "--domains=")
	program, err := os.ReadFile(needs.Built(c, "../bin/helpers/store", "lab-helpers"))
	c.check(err)
	busybox, err := lab.Busybox(c.Context())
	c.check(err)
	s.base = s.withLayer(busybox, map[string][]byte{"store": program})
	s.deploy(smallRelease)
	c.inSync("site_data")
	s.hasAllOrders()
	return s
}

func (s *agingSite) withLayer(base v1.Image, files map[string][]byte) v1.Image {
	var packed bytes.Buffer
	zip, _ := gzip.NewWriterLevel(&packed, gzip.BestSpeed) // the level is valid
	archive := tar.NewWriter(zip)
	for name, content := range files {
		s.check(archive.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(content))}))
		_, err := archive.Write(content)
		s.check(err)
	}
	s.check(errors.Join(archive.Close(), zip.Close()))
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(packed.Bytes())), nil
	})
	s.check(err)
	image, err := mutate.AppendLayers(base, layer)
	s.check(err)
	return image
}

// image has a new layer, with a text in /release.
func (s *agingSite) image(release string, size releaseSize) v1.Image {
	files := map[string][]byte{"release": []byte(release)}
	for i := range size.files {
		content := make([]byte, size.fileBytes)
		rand.Read(content)
		files[fmt.Sprint("asset", i)] = content
	}
	return s.withLayer(s.base, files)
}

// archive writes what docker save would, in place of the last archive.
func (s *agingSite) archive(tag string, image v1.Image) (file string) {
	reference, err := name.NewTag(tag)
	s.check(err)
	file = filepath.Join(s.workDir, "image.tar")
	s.check(tarball.WriteToFile(file, reference, image))
	return file
}

func (s *agingSite) asDeployer(args ...string) []string { return slices.Concat(s.deployer, args) }

func (s *agingSite) release(size releaseSize) {
	s.releases++
	s.deploy(size)
}

// deploy pushes a large image, and every second small one. Machines pull the others.
func (s *agingSite) deploy(size releaseSize) {
	number := fmt.Sprint(s.releases)
	tag := "site:" + number
	image := s.image(number, size)
	push := s.asDeployer("image", "push", "--set", "site")
	switch {
	case s.keep != "":
		s.ctl(append(push, "--keep", s.keep, s.archive(tag, image))...)
	case s.releases%2 == 0 || size == largeRelease:
		s.ctl(append(push, s.archive(tag, image))...)
	default:
		s.check(s.lab.Push(s.Context(), map[string]v1.Image{"library/" + tag: image}))
	}
	project := strings.NewReplacer("IMAGE", tag, "OPTION", s.option).Replace(agingProject)
	if s.option == "confirm=no" {
		project = strings.Replace(project, "Copies: 2", "Copies: 2, MaxLoss: 1min", 1)
	}
	s.check(os.WriteFile(filepath.Join(s.workDir, "compose.yaml"), []byte(project), 0o644))
	s.ctl(s.asDeployer("apply", "--yes", filepath.Join(s.workDir, "compose.yaml"))...)
	if got := s.ctl(s.asDeployer("exec", "site-web", "cat", "/release")...); got != number {
		s.Fatalf("after release %s, the site runs the image %q", number, got)
	}
}

func (s *agingSite) client() customers.Site {
	return customers.Site{
		Lab: s.lab, Address: publicAddress(s.front), URL: "https://site.example.test/", RootPEM: s.rootPEM,
		Timeout: 70 * time.Second, Now: s.now,
	}
}

func (s *agingSite) admit() *customers.Crowd {
	crowd := s.client().Start(s.Context(), customers.Load{Customers: 1, Pause: 2 * time.Second})
	s.Cleanup(func() { crowd.Abort() })
	return crowd
}

// servesThroughout has new customers place orders during some work. None may fail.
func (s *agingSite) servesThroughout(work func()) {
	crowd := s.admit()
	begun := time.Now()
	work()
	s.eventually("an order is answered", recoveryLimit, func() (string, bool) {
		err := crowd.Steady(1, begun.Add(-time.Second))
		return fmt.Sprint(err), err == nil
	})
	s.orders = append(s.orders, s.allConfirmed("until release "+fmt.Sprint(s.releases), crowd)...)
}

func (s *agingSite) hasAllOrders() {
	s.Helper()
	var stored []string
	s.eventually("the site lists its orders", recoveryLimit, func() (string, bool) {
		var err error
		stored, err = s.client().Stored(s.Context(), "")
		return fmt.Sprint(err), err == nil
	})
	if lost := customers.Lost(s.orders, stored); len(lost) > 0 {
		s.Errorf("%d confirmed orders are lost; the first: %v", len(lost), lost[0])
	}
}

// refusesItsDeployer holds after a rotation of the keys.
func (s *agingSite) refusesItsDeployer() {
	s.Helper()
	if r := s.try(s.asDeployer("list-units")...); r.code == 0 {
		s.Errorf("a certificate of the old authority still works: %v", r)
	}
}
