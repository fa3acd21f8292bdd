package await

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

func TestWatchStarts(t *testing.T) {
	type state = api.UnitState
	ended := time.Unix(1e9, 0)
	started := state{Active: "active", Since: ended}
	for _, c := range []struct {
		name         string
		first, later state
		takes        time.Duration
		want         string
	}{
		{"it stays up", started, started, watchedFor, ""},
		{"it waits for its restart", started, state{Active: "activating", Sub: "auto-restart"}, watchedFor, "has exited"},
		{"it runs between two crashes", started, state{Active: "active", Restarts: 1, Since: ended.Add(time.Second)}, watchedFor, "has exited"},
		{"it has no restart", started, state{Active: "failed"}, watchedFor, "has failed"},
		{"it ends well", started, state{Active: "inactive", Since: ended}, watchedFor, ""},
		{"it crashed until its database was up", state{Active: "active", Restarts: 4, Since: ended.Add(-10 * time.Second)}, state{}, 0, ""},
		{"it is healthy", state{Active: "active", Health: "healthy", Restarts: 1, Since: ended}, state{}, 0, ""},
		{"its machine's clock is ahead", state{Active: "active", Since: ended.Add(time.Hour)}, started, watchedFor, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			const name = "shop-web.service"
			r := &Release{Set: "shop", WatchStarts: true, Released: api.Released{Release: api.Release{Ended: ended}, Changes: []unit.Name{name}}}
			began := time.Now()
			got := strings.Join((&waiter{release: r}).watchStarts(t.Context(), func() map[unit.Name]api.Unit {
				s := c.first
				if time.Since(began) > 0 {
					s = c.later
				}
				s.Assigned = api.TargetLaunched
				return map[unit.Name]api.Unit{name: {Name: name, Set: "shop", Description: "web of shop", Target: api.TargetLaunched, States: []state{s}}}
			}), "\n")
			if !strings.Contains(got, c.want) || (got == "") != (c.want == "") || time.Since(began) != c.takes {
				t.Errorf("%s: got %q after %v", c.name, got, time.Since(began))
			}
		})
	}
}
