package attention

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/apitest"
)

func TestTroubleOf(t *testing.T) {
	now := time.Now()
	on := func(s api.UnitState) api.Unit {
		s.Machine, s.Hostname = apitest.M1, "m1"
		return api.Unit{Name: "web.service", Target: "launched", States: []api.UnitState{s}}
	}
	for _, c := range []struct {
		name string
		unit api.Unit
		want string
	}{
		{"well", on(api.UnitState{Active: "active", Sub: "running"}), ""},
		{"restarted once", on(api.UnitState{Active: "active", Restarts: 1}), ""},
		{"failed", on(api.UnitState{Active: "failed", Result: "exit-code", ExitStatus: 3}), "failed on m1: exit status 3 -> clusterctl journal web"},
		{"a crash loop that runs just now", on(api.UnitState{Active: "active", Restarts: 40, Result: "success", Since: now.Add(-time.Minute)}), "keeps restarting on m1 (40 times so far) -> clusterctl journal web"},
		{"restarted long ago", on(api.UnitState{Active: "active", Restarts: 40, Since: now.Add(-time.Hour)}), ""},
		{"unhealthy", on(api.UnitState{Active: "active", Health: "unhealthy", HealthReason: "no answer"}), "unhealthy on m1: no answer -> clusterctl journal web"},
		{"refused", on(api.UnitState{Active: "inactive", Reason: "its file is bad"}), "failed on m1: its file is bad -> clusterctl journal web"},
		{"held back by depends_on", on(api.UnitState{Active: "inactive", Reason: "waits for its dependency db.service",
			ReasonKind: registry.KindDependency, ReasonSubject: "db.service"}),
			"not started on m1: waits for its dependency db.service (depends_on), for up to 5 minutes -> clusterctl status db.service"},
		{"a pull", on(api.UnitState{Reason: "pulling shop: 35MB/58MB", ReasonKind: registry.KindPull}), "is still starting on m1: pulling shop: 35MB/58MB -> wait for it; see clusterctl status web"},
		{"a wait for a volume", on(api.UnitState{Reason: "waits for volume rows", ReasonKind: registry.KindWait}), "is still starting on m1: waits for volume rows -> wait for it; see clusterctl status web"},
		{"pending", api.Unit{Name: "web.service", Pending: &api.Pending{Text: "no machine fits"}}, "pending: no machine fits -> clusterctl explain web"},
		{"a pull hides no failure",
			on(api.UnitState{Active: "active", Health: "unhealthy", Reason: "pulling shop", ReasonKind: registry.KindPull}), "unhealthy on m1 -> clusterctl journal web"},
		{"taken back with another instance", api.Unit{Name: "web.service", Rollout: &api.Rollout{
			Failed: "b: it ended", Number: 4, Failure: api.RolloutFailure{Unit: "b.service", Cause: "it ended"}}},
			"has its previous version, because version 4 failed in b: it ended -> clusterctl history web"},
		{"taken back", api.Unit{Name: "web.service", Rollout: &api.Rollout{Failed: "it ended", Number: 4}}, "version 4 was rolled back: it ended -> clusterctl history web"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, ok := OfUnit(c.unit, now)
			text := ""
			if ok {
				text = got.What + " -> " + got.Next
			}
			if text != c.want {
				t.Errorf("got  %s\nwant %s", text, c.want)
			}
		})
	}
}
