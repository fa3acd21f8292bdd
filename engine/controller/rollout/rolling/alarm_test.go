package rolling

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func TestNoCopyChangesAfterASignOfFailure(t *testing.T) {
	for sign, show := range map[string]func(*Instance){
		"":                   func(*Instance) {},
		"a check has failed": func(c *Instance) { c.Watch = registry.WatchState_WATCH_DOUBTED },
		"it has crashed":     func(c *Instance) { c.Crashed = true },
		"it has stopped":     func(c *Instance) { c.State = Failing },
	} {
		g := group(t, "new healthy, new healthy 1s, old healthy, old healthy, old changing, old unplaced")
		g.MinAvailable = unit.Available{Count: 1}
		show(&g.Instances[1])
		want := 0
		if sign == "" {
			want = 4
		}
		if s := Next(g, start); len(s.Take) != want || s.Why != "" {
			t.Errorf("%q: %v, want %d copies taken", sign, s, want)
		}
	}
}
