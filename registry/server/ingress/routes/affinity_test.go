package routes

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/clusterd/clusterd/registry"
)

func TestRouteHasAffinityOnlyInAnUpdateOrOnRequest(t *testing.T) {
	const shop = "Route=shop.test"
	one := app{name: "web@1.service", machine: "a", keys: shop}
	two := app{name: "web@2.service", machine: "b", keys: shop}
	const changed = shop + "\n[Service]\nNice=1"
	standIn := app{name: one.name.StandIn(), machine: "a", keys: changed + "\nEnvironment=STAND_IN=1"}
	standsIn := ops{standIn.stored(), standIn.reported(), put(registry.AssignmentKey("a", standIn.name),
		&registry.Assignment{File: standIn.file(), Target: registry.Target_LAUNCHED, Generation: 1})}
	for _, tt := range []struct {
		name  string
		given []ops
		want  string // whether it has a cookie, is sticky, and how many instances are outgoing
	}{
		{"replicas", []ops{two.running()}, "false false 0"},
		{"different units share it", []ops{two.with(changed).running()}, "false false 0"},
		{"no new copy serves yet", []ops{one.with(changed).submitted()}, "false false 0"},
		{"an update", []ops{one.with(changed).submitted(), two.with(changed).running()}, "true false 1"},
		{"a surge instance beside the old copy", []ops{one.with(changed).submitted(), standsIn}, "true false 1"},
		{"a surge instance beside the new copy", []ops{one.with(changed).running(), standsIn}, "false false 0"},
		{"sticky", []ops{one.with(shop + " sticky=yes").submitted()}, "true true 0"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			c.write(one.running()...)
			for _, op := range slices.Concat(tt.given...) {
				c.write(op)
			}
			table, err := c.received(c.join("a"))
			c.must(err)
			r := table.Hosts[0].Routes[0]
			outgoing := 0
			for _, in := range r.Instances {
				if in.Outgoing {
					outgoing++
				}
			}
			if got := fmt.Sprint(r.Service != "", r.Sticky, outgoing); got != tt.want {
				t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
			}
		})
	}
}
