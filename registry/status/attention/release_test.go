package attention

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

func TestWhatAReleaseSaysAboutAProblem(t *testing.T) {
	changed := time.Unix(1700000000, 0)
	later := changed.Add(time.Second)
	earlier := changed.Add(-time.Second)
	back := api.Unit{Name: "a.service", Set: "shop", Changed: changed}
	back.Rollout = &api.Rollout{Number: 2, Failed: "it ended"}
	down := back
	down.States = []api.UnitState{{Hostname: "m1", Active: "failed"}}
	good := func(at time.Time) api.Release {
		return api.Release{State: api.ReleaseGood, Submitted: at, Ended: later}
	}
	downgraded := func(ended time.Time, down bool) api.Release {
		return api.Release{Ended: ended, Downgrades: []api.Downgrade{{Unit: "a.service", Down: down, Repair: "REPAIR"}}}
	}
	kept := api.Release{Ended: later, Kept: []unit.Name{"db.service"}, Failure: &api.ReleaseFailure{Unit: "a.service"}}
	const isBack = "version 2 was rolled back: it ended | clusterctl history a"
	const isDown = "failed on m1 | clusterctl journal a"
	const week = 7 * 24 * time.Hour
	for _, tt := range []struct {
		name    string
		unit    api.Unit
		release api.Release
		age     time.Duration
		want    string
	}{
		{"a later good release ends a rollback", back, good(later), 0, ""},
		{"an earlier one does not", back, good(earlier), 0, isBack},
		{"and none ends a failure", down, good(later), 0, isDown},
		{"the failed unit says what has stayed", back, kept, 0,
			"version 2 was rolled back: it ended; db.service stays at the new version, since a downgrade could harm data | clusterctl history a"},
		{"a downgraded unit that runs needs no repair", back, downgraded(later, false), 0, isBack},
		{"one that fails soon does", down, downgraded(later, false), time.Minute, isDown + "; REPAIR"},
		{"but not after a week", down, downgraded(later, false), week, isDown},
		{"unless it has never run", down, downgraded(later, true), week, isDown + "; REPAIR"},
		{"a later change ends the advice", down, downgraded(earlier, true), 0, isDown},
	} {
		now := changed.Add(tt.age)
		got := ""
		sets := []api.Set{{Name: "shop", Releases: []api.Release{tt.release}}}
		for _, p := range afterReleases(List(nil, []api.Unit{tt.unit}, now), sets, now) {
			got += p.What + " | " + p.Next
		}
		if got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.name, got, tt.want)
		}
	}
}
