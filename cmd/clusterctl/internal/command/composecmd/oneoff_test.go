package composecmd

import (
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/api"
)

func TestRunStartsOnlyWhatIsLacking(t *testing.T) {
	whole := &compose.Project{Name: "shop", Units: []compose.Unit{
		{File: "shop_default.network"}, {File: "shop-db.build", Service: "db"}, {File: "shop-web.container", Service: "web"}, {File: "shop-db.container", Service: "db"},
	}}
	network := api.Unit{Name: "shop_default-network.service", Target: api.TargetLaunched}
	db := func(target, active, failure string) api.Unit {
		return api.Unit{Name: "shop-db.service", Description: "db of shop", Target: target, Failure: failure, States: []api.UnitState{{Active: active}}}
	}
	for _, test := range []struct {
		name    string
		members []api.Unit
		want    string
	}{
		{"before the first up", nil, "[db] true"},
		{"it runs", []api.Unit{network, db(api.TargetLaunched, "active", "")}, "[] false"},
		{"a new network", []api.Unit{db(api.TargetLaunched, "active", "")}, "[] true"},
		{"it is stopped", []api.Unit{network, db(api.TargetLoaded, "inactive", "")}, "[db] true"},
		{"it has crashed", []api.Unit{network, db(api.TargetLaunched, "failed", "")}, "[db] true"},
		{"one replica has", []api.Unit{network, db(api.TargetLaunched, "active", ""), db(api.TargetLaunched, "failed", "")}, "[] false"},
		{"a job has succeeded", []api.Unit{network, db(api.TargetLaunched, "inactive", "")}, "[] false"},
		{"a job has failed", []api.Unit{network, db(api.TargetLaunched, "inactive", "exit code 1")}, "[db] true"},
	} {
		if got := fmt.Sprint(lacking(whole, []string{"db", "a left out proxy"}, test.members)); got != test.want {
			t.Errorf("%s: got %s, want %s", test.name, got, test.want)
		}
	}
}
