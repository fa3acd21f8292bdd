package releases

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestRollbackRunsTheImageOfItsVersion moves an image's tag between two versions of a
// unit. What went back, restarted or moved runs the image that its version first ran with.
//
//test:main rollback
func TestRollbackRunsTheImageOfItsVersion(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "versions", Machines: 2})
	text := func(more string) string {
		return c.File("web.container", "[Container]\nImage=d10/app\nExec=sleep infinity\n"+more)
	}
	runs := func(when, want string) (machine string) {
		t.Helper()
		machine = c.Active("web.service")["web.service"].Hostname
		if got := strings.TrimSpace(c.Must(machine, "nsrun", "exec", "systemd-web", "sh", "-c", "echo $WHICH")); got != want {
			t.Fatalf("%s, on %s, image %s runs, want %s\n%s", when, machine, got, want, c.Ctl("history", "web", "--fields", "version,changed,why,images"))
		}
		return machine
	}
	noted := func(number int) {
		t.Helper()
		c.Eventually(fmt.Sprintf("version %d has its image's digest", number), cluster.Soon, func() (string, bool) {
			seen := c.Ctl("history", "web", "--fields", "version,images")
			return seen, regexp.MustCompile(fmt.Sprintf(`(?m)^%d .*d10/app@sha256:`, number)).MatchString(seen)
		})
	}

	testimages.PushWhich(c, "d10/app:latest", "one")
	c.Ctl("start", text(""))
	runs("at first", "one")
	noted(1)

	testimages.PushWhich(c, "d10/app:latest", "two")
	c.Ctl("start", "--replace", "-m", "the newest", text("Pull=newer\n"))
	runs("with Pull=newer", "two")
	noted(2)

	out := c.Ctl("rollback", "web", "-m", "two is bad")
	if !strings.Contains(out, "-Pull=newer") || !strings.Contains(out, "image d10/app: sha256:") {
		t.Errorf("rollback doesn't say what comes back:\n%s", out)
	}
	on := runs("gone back", "one")
	c.Ctl("restart", "web")
	runs("restarted", "one")
	other := map[string]string{"m1": "m2", "m2": "m1"}[on]
	c.Ctl("move", "web", other) // which has never had it
	if now := runs("moved", "one"); now != other {
		t.Errorf("it is on %s, want %s", now, other)
	}

	// Forward again: this image stays, too, though its text asks for the newest.
	testimages.PushWhich(c, "d10/app:latest", "three")
	c.Ctl("rollback", "web", "2")
	runs("at version 2 again", "two")

	// What was built on the machine goes by its name, as with podman.
	c.Must(other, "nsrun", "pull", "d10/app")
	c.Must(other, "nsrun", "tag", "d10/app", "localhost/mine")
	c.Ctl("start", "--replace", c.File("web.container",
		"[Container]\nImage=localhost/mine\nExec=sleep infinity\n[X-Cluster]\nMachineMetadata=hostname="+other+"\n"))
	runs("with an image made here", "three")
	testimages.PushWhich(c, "d10/app:latest", "four")
	c.Must(other, "nsrun", "pull", "d10/app")
	c.Must(other, "nsrun", "tag", "d10/app", "localhost/mine")
	c.Ctl("restart", "web")
	runs("made again, and restarted", "four")
}
