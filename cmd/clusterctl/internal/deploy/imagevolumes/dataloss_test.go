package imagevolumes

import (
	"context"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/imagemount"
)

func TestLosses(t *testing.T) {
	step := func(name unit.Name, action deploy.Action, effect deploy.Effect) deploy.Step {
		return deploy.Step{File: deploy.File{Name: name}, Action: action, Effect: effect}
	}
	running := map[unit.Name]string{"db": "db", "db-2": "db", "web": "web"}
	for name, c := range map[string]struct {
		plan deploy.Plan
		want int
	}{
		"two replicas restart":  {deploy.Plan{step("db", deploy.Replace, deploy.Restarts), step("db-2", deploy.Replace, deploy.Restarts)}, 1},
		"with another":          {deploy.Plan{step("db", deploy.Keep, deploy.RestartsWith)}, 1},
		"it moves":              {deploy.Plan{step("db", deploy.Replace, deploy.Moves)}, 1},
		"it is renamed":         {deploy.Plan{step("db@1", deploy.Create, 0), step("db", deploy.Remove, 0)}, 1},
		"it is scaled down":     {deploy.Plan{step("db", deploy.Keep, 0), step("db-2", deploy.Remove, 0)}, 0},
		"only another restarts": {deploy.Plan{step("db", deploy.Replace, deploy.KeepsRunning), step("web", deploy.Replace, deploy.Restarts)}, 0},
	} {
		if got := Losses(c.plan, running, map[string][]string{"db": {"lost"}}); len(got) != c.want {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

func TestStoppedReplicasHaveNothingToLose(t *testing.T) {
	members := []api.Unit{{Name: "db@.service", Template: true}, {Name: "db@1.service", Target: api.TargetLoaded}, {Name: "web@1.service", Target: api.TargetLaunched}}
	if isStarted("db@.service", members) || !isStarted("web@.service", members) {
		t.Error("want only web to be started")
	}
}

func TestAnUnreadRunningImageMayHoldData(t *testing.T) {
	client, err := api.Dial("unix://"+t.TempDir()+"/none", nil)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	c := Cluster{Client: client, Set: "shop", IsBuilt: func(string) bool { return false }}
	for image, outdated := range map[string]bool{"db:1": true, "db:2": false} {
		now := deployed{Usage: imagemount.Usage{Image: "db:1"}, outdated: outdated}
		if added := c.added(ctx, image, []string{"/data"}, now); len(added) > 0 {
			t.Errorf("%s: %v counts as new, so it would be emptied", image, added)
		}
	}
}
