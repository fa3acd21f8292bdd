package routes

import (
	"encoding/json"
	"testing"
	"testing/synctest"

	"github.com/clusterd/clusterd/registry/feature"
	"github.com/clusterd/clusterd/registry/ingress"
)

var _ = feature.Define(feature.Row{Name: "a trial", Since: feature.Current, Of: feature.Ingress,
	AskedBy: func(u feature.Unit) bool { return u.Options.Priority == 73 }})

// An ingress machine may join, return or be downgraded after the feature was admitted.
func TestAnOlderProxyRefusesARouteWhoseFeatureItLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.write(app{name: "web.service", machine: "a", keys: "Route=s.test\nPriority=73"}.running()...)
		table, err := c.Table(t.Context())
		c.must(err)
		sent := table.Hosts[0].Routes[0]
		text, err := json.Marshal(sent)
		c.must(err)

		var current ingress.Route
		c.must(json.Unmarshal(text, &current))
		if current.Stopped || len(current.Instances) != 1 {
			t.Errorf("this release gets %+v", current)
		}

		type withoutNests ingress.Route
		var released withoutNests
		c.must(json.Unmarshal(text, &released))
		if !released.Stopped || len(released.Instances) != 0 {
			t.Errorf("a release before 0.5 gets %+v", released)
		}

		sent.Needs++
		text, err = json.Marshal(sent)
		c.must(err)
		c.must(json.Unmarshal(text, &current))
		if !current.Stopped || len(current.Instances) != 0 {
			t.Errorf("of a later feature, this release gets %+v", current)
		}
	})
}
