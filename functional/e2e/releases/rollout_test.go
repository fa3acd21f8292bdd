package releases

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// rollout is what clients see of a unit's rollout.
type rollout struct {
	Name    string
	Hash    string
	Rollout *struct{ Failed string }
}

// TestInstancesChangeOneAfterTheOther gives three instances a good version and then
// a bad one, and looks all the time at how many run.
func TestInstancesChangeOneAfterTheOther(t *testing.T) {
	c := cluster.Borrow(t)
	names := []string{"d08@1.service", "d08@2.service", "d08@3.service"}
	c.Destroyed(append(names, "d08@.service")...)
	settle := 2 * time.Second
	text := func(start string) string {
		return "[Service]\nExecStart=" + start + "\n[X-Cluster]\nUpdateSettle=" + fmt.Sprintln(settle.Seconds())
	}
	verb := func(args []string, start string) []string {
		for _, name := range names {
			args = append(args, c.File(name, text(start)))
		}
		return args
	}
	c.Ctl(verb([]string{"start"}, "/bin/sleep 1001")...)
	where := c.Active(names...)
	// The instances are asked in turn. One counts as down only if it is so before and after the
	// others are asked, since the rollout goes on meanwhile.
	running := func() int {
		isActive := func(name string) bool {
			return c.Show(where[name].Hostname, name, "ActiveState")["ActiveState"] == "active"
		}
		down := slices.DeleteFunc(slices.Clone(names), isActive)
		return len(names) - len(slices.DeleteFunc(down, isActive))
	}
	// look returns once none of them has a rollout under way, with why it failed, if it did.
	look := func(what string) (failed string, hashes map[string]bool) {
		c.Eventually(what, time.Minute, func() (string, bool) {
			if n := running(); n < 2 {
				t.Errorf("%s: %d of 3 run", what, n)
			}
			var units []rollout
			c.Read(&units, append([]string{"list-units", "--output=json"}, names...)...)
			failed, hashes = "", map[string]bool{}
			over := len(units) == 3
			for _, u := range units {
				hashes[u.Hash] = true
				if u.Rollout != nil {
					failed = u.Rollout.Failed
					over = over && failed != ""
				}
			}
			return fmt.Sprintf("%+v", units), over && running() == 3
		})
		return failed, hashes
	}

	c.Ctl(verb([]string{"start", "--replace", "--no-block"}, "/bin/sleep 1002")...)
	failed, good := look("the good version settles")
	if failed != "" || len(good) != 1 {
		t.Errorf("the good version: failed %q, %d versions", failed, len(good))
	}
	var starts []time.Time
	for _, name := range names {
		starts = append(starts, c.ActiveSince(where[name].Hostname, name))
	}
	slices.SortFunc(starts, time.Time.Compare)
	if starts[1].Sub(starts[0]) < settle || starts[2].Sub(starts[1]) < settle {
		t.Errorf("an instance changed before the last had settled: %v", starts)
	}

	others := c.Active(names[1:]...)
	untouched := c.Identities(others)
	settle = 10 * time.Minute // only its failure ends the watch of a bad version
	for _, bad := range []string{"/bin/false", "/bin/sh -c 'sleep 1; exit 3'"} {
		c.Ctl(verb([]string{"start", "--replace", "--no-block"}, bad)...)
		failed, hashes := look("the old version is back after " + bad)
		if !strings.Contains(failed, "d08@1.service: ") || len(hashes) != 1 || fmt.Sprint(hashes) != fmt.Sprint(good) {
			t.Errorf("%s: failed %q, there is %v, and was %v", bad, failed, hashes, good)
		}
		if now := c.Identities(others); now != untouched {
			t.Errorf("%s: the other instances were %s, and are %s", bad, untouched, now)
		}
		for _, name := range names {
			if got := c.Show(where[name].Hostname, name, "ExecStart")["ExecStart"]; !strings.Contains(got, "/bin/sleep 1002") {
				t.Errorf("%s: %s runs %s", bad, name, got)
			}
		}
	}
}
