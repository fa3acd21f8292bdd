package functional

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"github.com/clusterd/clusterd/functional/lab"
)

// pushWhich points a tag of the lab's registry at another image, one that prints which
// image it is.
func (c *cluster) pushWhich(tag, which string) {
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
	if err := c.lab.Push(c.Context(), map[string]v1.Image{tag: img}); err != nil {
		c.Fatal(err)
	}
}

// TestRollbackRunsTheImageOfItsVersion moves an image's tag between two versions of a
// unit. What went back, restarted or moved runs the image that its version first ran with.
//
//test:main rollback
func TestRollbackRunsTheImageOfItsVersion(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "versions", Machines: 2})
	text := func(more string) string {
		return c.file("web.container", "[Container]\nImage=d10/app\nExec=sleep infinity\n"+more)
	}
	runs := func(when, want string) (machine string) {
		t.Helper()
		machine = c.active("web.service")["web.service"].Hostname
		if got := strings.TrimSpace(c.must(machine, "nsrun", "exec", "systemd-web", "sh", "-c", "echo $WHICH")); got != want {
			t.Fatalf("%s, on %s, image %s runs, want %s\n%s", when, machine, got, want, c.ctl("history", "web", "--fields", "version,changed,why,images"))
		}
		return machine
	}
	noted := func(number int) {
		t.Helper()
		c.eventually(fmt.Sprintf("version %d has its image's digest", number), soon, func() (string, bool) {
			seen := c.ctl("history", "web", "--fields", "version,images")
			return seen, regexp.MustCompile(fmt.Sprintf(`(?m)^%d .*d10/app@sha256:`, number)).MatchString(seen)
		})
	}

	c.pushWhich("d10/app:latest", "one")
	c.ctl("start", text(""))
	runs("at first", "one")
	noted(1)

	c.pushWhich("d10/app:latest", "two")
	c.ctl("start", "--replace", "-m", "the newest", text("Pull=newer\n"))
	runs("with Pull=newer", "two")
	noted(2)

	out := c.ctl("rollback", "web", "-m", "two is bad")
	if !strings.Contains(out, "-Pull=newer") || !strings.Contains(out, "image d10/app: sha256:") {
		t.Errorf("rollback doesn't say what comes back:\n%s", out)
	}
	on := runs("gone back", "one")
	c.ctl("restart", "web")
	runs("restarted", "one")
	other := map[string]string{"m1": "m2", "m2": "m1"}[on]
	c.ctl("move", "web", other) // which has never had it
	if now := runs("moved", "one"); now != other {
		t.Errorf("it is on %s, want %s", now, other)
	}

	// Forward again: this image stays, too, though its text asks for the newest.
	c.pushWhich("d10/app:latest", "three")
	c.ctl("rollback", "web", "2")
	runs("at version 2 again", "two")

	// What was built on the machine goes by its name, as with podman.
	c.must(other, "nsrun", "pull", "d10/app")
	c.must(other, "nsrun", "tag", "d10/app", "localhost/mine")
	c.ctl("start", "--replace", c.file("web.container", "[Container]\nImage=localhost/mine\nExec=sleep infinity\n[X-Cluster]\nMachineMetadata=hostname="+other+"\n"))
	runs("with an image made here", "three")
	c.pushWhich("d10/app:latest", "four")
	c.must(other, "nsrun", "pull", "d10/app")
	c.must(other, "nsrun", "tag", "d10/app", "localhost/mine")
	c.ctl("restart", "web")
	runs("made again, and restarted", "four")
}
