package steps

import (
	"fmt"
	"strings"
	"testing"
)

func TestOverlap(t *testing.T) {
	const (
		watched = "a v1>v2 take trusted 1s; "
		trying  = "a@1 v1>v2 take trusted 1s, a@2 v1>v2 take busy untold; "
	)
	for _, tt := range []struct{ name, phase, steps, want string }{
		{"a healthy unit lets the next begin", "forward", watched + "b v1>v2 after:0", "take b, hold [b]"},
		{"unless it dies at once", "forward", "a v1>v2 take trusted 0s; b v1>v2 after:0", "wait for 150ms"},
		{"or has crashed", "forward", "a v1>v2 take trusted crashed; b v1>v2 after:0", "wait"},
		{"a replica that is down gets time to recover", "forward", watched + "r1 v1>v2 replica after:0; r2 v1>v2 replica down after:1", "wait"},
		{"but no more than the settle time", "forward", "a v1>v2 take settled; b v1>v2 down after:0", "take b"},
		{"nothing is removed while it is watched", "forward", watched + "b v1>", "wait"},
		{"a job waits, and is not overtaken", "forward", watched + "m j1>j2 job after:0; b v1>v2 after:1", "wait"},
		{"also for what it needs through a settled unit", "forward", watched + "b v1>v2 take settled after:0; m j1>j2 job after:1", "wait"},
		{"and for a new unit", "forward", "a >v1 take 1s; m j1>j2 job after:0", "wait for 9s"},
		{"a single unit waits for all instances", "forward", trying + "b v1>v2 trusted after:0", "wait"},
		{"instances try their version meanwhile", "forward", trying + "b@1 v1>v2 trusted, b@2 v1>v2 trusted after:0", "take b@1, take b@2, hold [b@1 b@2]"},
		{"unless they have no check", "forward", trying + "b@1 v1>v2, b@2 v1>v2 after:0", "wait"},
		{"they are held", "forward", trying + "b@1 v1>v2 take after:0", "wait, hold [b@1]"},
		{"by a unit that only settles, too", "forward", watched + "b@1 v1>v2 take just-now after:0", "wait for 10s, hold [b@1]"},
		{"but only for their first settle time", "forward", "a@1 v1>v2 take trusted, a@2 v1>v2 take trusted; b@1 v1>v2 take after:0", "wait"},
		{"also by the next release", "forward", "a v1>v3 take busy; b v1>v2 inherited take superseded after:0", "wait, hold [b]"},
		{"but not by their own instances", "forward", trying + "a@3 v1>v2 take after:0", "wait"},
		{"nor by a unit that no machine takes", "forward", "a v1>v2 take unplaced; b v1>v2 take after:0", "wait"},
		{"a separate replica waits until the first has settled", "forward", "r1 v1>v2 take trusted replica; r2 v1>v2 replica after:0", "wait"},
		{"the third only until the second is healthy", "forward", "r1 v1>v2 take settled trusted replica; r2 v1>v2 take trusted replica after:0; r3 v1>v2 replica after:1", "take r3"},
		{"unless the first has tried nothing", "forward", "r1 v1>v1+ take trusted replica; r2 v1>v2 take trusted replica after:0; r3 v1>v2 replica after:1", "wait"},
		{"an instance with a text of its own waits too", "forward", "a@1 v1>v2 take trusted; a@2 v1>v3 after:0", "wait"},
		{"a failure holds all", "forward", "a v1>v2 take taken-back; b v1>v2 take", "back: a: it ended, hold [b]"},
		{"the failed unit is back before its dependents restart", "back", "a v1>v2 take taken-back busy; b v1>v2 take after:0", "wait, hold [b]"},
		{"unless its previous version fails", "back", "a v1>v2 take taken-back failed; b v1>v2 take after:0", "undo b, hold [b]"},
		{"a replica's first report is not believed", "back", "r1 v1>v2 take settled replica; r2 v1>v2 take undo replica 0s after:0", "wait for 150ms"},
	} {
		d := Next(read(t, tt.phase, tt.steps), now)
		got := d.String()
		if len(d.Held) > 0 {
			got += strings.ReplaceAll(fmt.Sprint(", hold ", d.Held), ".service", "")
		}
		if got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.name, got, tt.want)
		}
	}
}
