package releases

import (
	"regexp"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestAutoUpdate moves the tag of a unit's image. auto-update reports the new image,
// brings it, and goes back from one that doesn't run.
func TestAutoUpdate(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "autoupdate", Machines: 1})
	text := func(more string) string {
		return "[Container]\nImage=d10/auto\nExec=sh -c '[ $$WHICH != bad ] && exec sleep infinity; echo this one is bad; exit 3'\n" + more
	}
	runs := func(when, want string) {
		t.Helper()
		c.Active("web.service")
		if got := strings.TrimSpace(c.Must("m1", "nsrun", "exec", "systemd-web", "sh", "-c", "echo $WHICH")); got != want {
			t.Fatalf("%s, image %s runs, want %s\n%s", when, got, want, c.Ctl("history", "web", "--fields", "version,changed,why,images"))
		}
	}
	// update wants auto-update to exit with a code and say of each unit what is given.
	update := func(when string, code int, want map[string]string, args ...string) cluster.Result {
		t.Helper()
		r := c.Try(append([]string{"auto-update"}, args...)...)
		if r.Code != code {
			t.Errorf("%s: auto-update exited with %d, want %d", when, r.Code, code)
		}
		for name, updated := range want {
			if !regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(name) + `\.service +systemd-\S+ +(d10/auto|localhost/mine) +(registry|local) +` + updated + ` *$`).MatchString(r.Stdout) {
				t.Errorf("%s: %s is not said to be %s", when, name, updated)
			}
		}
		if t.Failed() {
			t.Fatalf("auto-update said\n%s%s", r.Stdout, r.Stderr)
		}
		return r
	}

	testimages.PushWhich(c, "d10/auto:latest", "one")
	c.Ctl("start", c.File("web.container", text("AutoUpdate=registry\n")), c.File("still.container", text("")), c.File("mine.container", text("AutoUpdate=local\n")))
	c.Ctl("submit", c.File("pair@.container", text("AutoUpdate=registry\n")))
	c.Ctl("start", "pair@1", "pair@2")
	update("nothing new", 0, map[string]string{"web": "false", "mine": "false"})

	testimages.PushWhich(c, "d10/auto:latest", "two")
	update("a tag moved", 8, map[string]string{"web": "pending", "mine": "false"}, "--dry-run")
	runs("after --dry-run", "one")
	r := update("a tag moved", 0, map[string]string{"web": "true", "pair@1": "true", "pair@2": "true", "mine": "false"})
	if strings.Contains(r.Stdout, "still.service") {
		t.Errorf("a unit without AutoUpdate= is among\n%s", r.Stdout)
	}
	runs("after auto-update", "two")
	update("again", 0, map[string]string{"web": "false"})

	testimages.PushWhich(c, "d10/auto:latest", "bad")
	r = update("a bad image", 9, map[string]string{"web": "rolled back"}, "web")
	if !strings.Contains(r.Stderr, "this one is bad") || !strings.Contains(r.Stderr, "the previous version was restored") {
		t.Errorf("of the bad image it says only\n%s", r.Stderr)
	}
	runs("after a bad image", "two")

	testimages.PushWhich(c, "d10/auto:latest", "three")
	c.Must("m1", "nsrun", "pull", "d10/auto")
	update("pulled by hand", 0, map[string]string{"mine": "true"}, "mine")

	// What was built on the machine has no digest at a registry: it goes by its name.
	c.Must("m1", "nsrun", "tag", "d10/auto", "localhost/mine")
	c.Ctl("start", c.File("built.container", "[Container]\nImage=localhost/mine\nExec=sleep infinity\nAutoUpdate=local\n"))
	update("tagged here", 0, map[string]string{"built": "false"}, "built")
	testimages.PushWhich(c, "d10/auto:latest", "four")
	c.Must("m1", "nsrun", "pull", "d10/auto")
	c.Must("m1", "nsrun", "tag", "d10/auto", "localhost/mine")
	update("tagged here again", 8, map[string]string{"built": "pending"}, "built", "--dry-run")
	update("tagged here again", 0, map[string]string{"built": "true"}, "built")
	update("and once more", 0, map[string]string{"built": "false"}, "built")
}
