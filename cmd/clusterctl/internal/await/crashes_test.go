package await

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

func TestCrashesOf(t *testing.T) {
	type state = api.UnitState
	ended := time.Unix(1e9, 0)
	for _, c := range []struct {
		name  string
		state state
		want  string
	}{
		{"it stays up", state{Active: "active", Since: ended}, ""},
		{"it waits for its restart", state{Active: "activating", Sub: "auto-restart"}, "has exited"},
		{"it runs between two crashes", state{Active: "active", Restarts: 1, Since: ended.Add(time.Second)}, "has exited"},
		{"it has no restart", state{Active: "failed"}, "has failed"},
		{"it ends well", state{Active: "inactive", Since: ended}, ""},
		{"it crashed until its database was up", state{Active: "active", Restarts: 4, Since: ended.Add(-10 * time.Second)}, ""},
		{"it is healthy", state{Active: "active", Health: "healthy", Restarts: 1, Since: ended}, ""},
	} {
		const name = "shop-web.service"
		r := &Release{Set: "shop", Released: api.Released{Release: api.Release{Ended: ended}, Changes: []unit.Name{name}}}
		c.state.Assigned = api.TargetLaunched
		u := api.Unit{Name: name, Set: "shop", Description: "web of shop", Target: api.TargetLaunched, States: []state{c.state}}
		got := strings.Join(crashesOf(r, map[unit.Name]api.Unit{name: u}), "\n")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q", c.name, got)
		}
	}
}
