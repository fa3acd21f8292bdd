package steps

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestWhatStaysWhenTheUnitWFails(t *testing.T) {
	const db = "db v1>v2 data image take"
	const w = "; w v1>v2 take undo after:"
	for _, tt := range []struct{ name, steps, want string }{
		{"its upgraded database", db + " settled" + w + "0", "failed, kept db"},
		{"once that has settled", db + w + "0", "wait"},
		{"also on a silent machine", db + " settled busy" + w + "0", "failed, kept db"},
		{"or from a superseded release", "db v1>v2 data image inherited has:v2" + w + "0", "failed, kept db"},
		{"or behind a unit that goes back", db + " settled; api v1>v2 take after:0" + w + "1", "undo api"},
		{"with what it needs", "net >v1 take; " + db + " settled after:0" + w + "1", "failed, kept net, kept db"},
		{"a unit that has made room stays stopped", "old v1> stop; " + db + " settled after:0" + w + "1", "failed, kept db"},
		{"not without data", "db v1>v2 image take settled" + w + "0", "undo db"},
		{"nor with the same image", "db v1>v2 data take settled" + w + "0", "undo db"},
		{"nor if it fails too", db + " settled failed" + w + "0", "undo db"},
		{"nor without a dependency", db + " settled; w v1>v2 take undo", "undo db"},
		{"nor a replica of the failed service", db + " settled replica" + w + "0 replica", "undo db"},
		{"nor in a rollback with data", db + " settled for:r" + w + "0", "undo db"},
		{"a downgraded unit is watched", "w v1>v2 data image take undo 1s", "wait for 9s"},
		{"and named", "w v1>v2 data image take undo", "rolled_back, w is down: false"},
		{"above all if it can't run", "w v1>v2 data take undo failed", "rolled_back, w is down: true"},
		{"a unit without data is neither", "w v1>v2 image take undo failed 1s", "rolled_back"},
	} {
		r := read(t, "back", tt.steps)
		r.Failure = &registry.ReleaseFailure{Unit: "w.service"}
		d := Next(r, now)
		got := d.String()
		for _, name := range d.Kept {
			got += ", kept " + name
		}
		for _, u := range d.Downgrades {
			got += fmt.Sprintf(", %s is down: %t", u.Unit, u.Down)
		}
		if got = strings.ReplaceAll(got, ".service", ""); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.name, got, tt.want)
		}
	}
}

func TestWhichStopsPrecedeAllNewCode(t *testing.T) {
	const db = "db v1>v2 pooled image take"
	for _, tt := range []struct {
		name, steps string
		want        bool
	}{
		{"the first unit's", db + " stopped settled; w v1>v2 image after:0", true},
		{"also if its new version fails at once", db + " taken-back", true},
		{"or if it makes room for a successor", "db v1> pooled stop stopped stops; next >v1 image reserve after:0", true},
		{"a change without new code does not count", db + " stopped; w v1>v1+ take", true},
		{"a stop on a dead machine may come at any time", db + " stranded; w v1>v2 image after:0", false},
		{"a job has run", "m j1>j2 image take done; " + db + " stopped after:0", false},
		{"another unit changes meanwhile", db + " stopped; w v1>v2 image take", false},
		{"its own stand-in has run", db + " stopped overlap", false},
		{"a superseded release may have run anything", db + " stopped; w v1>v1 inherited after:0", false},
		{"plain volumes have no snapshots", "db v1>v2 image take stopped", false},
	} {
		d := Next(read(t, "forward", tt.steps), now)
		if got := len(d.StoppedFirst) > 0; got != tt.want || got && len(d.Writes) > 0 {
			t.Errorf("%s: %v have stopped first, and the decision is: %s", tt.name, d.StoppedFirst, d)
		}
	}
}
