package networks

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/unit"
)

const (
	dbText       = "[Container]\nImage=db\nNetwork=shop.network:alias=db\n"
	composedText = dbText + "[X-Compose]\nService=db\n"
)

// The first apply after an upgrade marks a service, and changes none of its names.
func TestUnitBecomesComposeService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, db := shopCluster(t), member{unitInstance{"a", "shop-db.service"}, shop, dbText, "10.48.1.3"}
		c.write(db.running()...)
		f := c.join("c", shop)
		c.received(f)
		db.text = composedText
		c.write(db.submitted()...)
		hasDB := func(s overlay.Service) bool { return slices.Contains(s.Composed, db.unit) }
		if views := c.received(f); len(views) != 1 || !slices.ContainsFunc(views[0].Services, hasDB) {
			t.Errorf("got %+v", views)
		}
	})
}

func TestNamesOfComposeServices(t *testing.T) {
	a := member{unitInstance{"a", "shop-db@1.service"}, shop, composedText, "10.48.1.3"}
	b := member{unitInstance{"b", "shop-db@2.service"}, shop, composedText, "10.48.2.3"}
	type ops = []registry.Op
	starting := func(o *registry.Observed) { o.Active, o.Health = "activating", "starting" }
	called := func(name string) func(*registry.Observed) { return func(o *registry.Observed) { o.HostName = name } }
	sickAnd := func(edit func(*registry.Observed)) ops { return ops{a.reported(unhealthy), b.reported(edit)} }
	destroyed := &registry.Unit{File: string(unit.HashOf([]byte(composedText))), Target: registry.Target_GONE}
	const onlyA = "ready [1.3], spare [], hosts map[]"
	for _, test := range []struct {
		name, asked string
		write       ops
		want        string
	}{
		{"a healthy one comes first", "db", ops{b.reported(unhealthy)}, "ready [1.3], spare [2.3], hosts map[]"},
		{"even on a drained machine", "db", ops{b.reported(starting), put(registry.SettingsKey("a"), &registry.Settings{Drain: true})}, "ready [1.3], spare [2.3], hosts map[]"},
		{"a replica's name ignores the others", "1.shop-db", sickAnd(nil), onlyA},
		{"all serve while none is healthy", "db", sickAnd(starting), "ready [1.3 2.3], spare [], hosts map[]"},
		{"but no withdrawn one", "db", sickAnd(func(o *registry.Observed) { o.Withdrawn = true }), onlyA},
		{"nor a stopping one", "db", sickAnd(func(o *registry.Observed) { o.Active = "deactivating" }), onlyA},
		{"nor one that waits for its restart", "db", sickAnd(func(o *registry.Observed) { o.Active, o.Sub = "activating", "auto-restart" }), onlyA},
		{"nor a leaving one", "db", ops{a.reported(unhealthy), b.assigned(registry.Target_GONE)}, onlyA},
		{"a destroyed one serves until its turn", "db", ops{put(registry.UnitKey(a.unit), destroyed), b.assigned(registry.Target_GONE)}, onlyA},
		{"but not beside one that stays", "db", ops{put(registry.UnitKey(b.unit), destroyed)}, "ready [1.3], spare [2.3], hosts map[]"},
		{"a plain unit must be healthy", "web", ops{webA.reported(unhealthy), webB.reported(starting)}, "ready [], spare [1.2 2.2], hosts map[]"},
		{"only default host names of services count", "db", ops{a.reported(called("0123456789ab")), b.reported(called("bank.example")), webA.reported(called("ba9876543210"))},
			"ready [1.3 2.3], spare [], hosts map[0123456789ab:1.3]"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := shopCluster(t)
				c.write(a.running()...)
				c.write(b.running()...)
				f := c.join("c", shop)
				views := c.received(f)
				c.write(test.write...)
				views = append(views, c.received(f)...)
				v := views[len(views)-1]
				s := v.Services[slices.IndexFunc(v.Services, func(s overlay.Service) bool { return s.Name == test.asked })]
				if got := strings.ReplaceAll(fmt.Sprintf("ready %v, spare %v, hosts %v", s.Ready, s.Spare, v.Hosts), "10.48.", ""); got != test.want {
					t.Errorf("got %s, want %s", got, test.want)
				}
				if slices.Contains(s.Composed, a.unit) == (test.asked == "web") {
					t.Errorf("its compose services are %v", s.Composed)
				}
			})
		})
	}
}

func TestEndpointModeAndPodsInAView(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := shopCluster(t)
		db := member{unitInstance{"a", "shop-db.service"}, shop, composedText, "10.48.1.3"}
		pod := member{unitInstance{"a", "front-pod.service"}, shop, "[Pod]\nNetwork=shop.network\n", "10.48.1.4"}
		c.write(db.running()...)
		c.write(pod.running()...)
		f := c.join("c", shop)
		after := func(name string, ops ...registry.Op) overlay.Service {
			c.write(ops...)
			views := c.received(f)
			all := views[len(views)-1].Services
			return all[slices.IndexFunc(all, func(s overlay.Service) bool { return s.Name == name })]
		}
		s := after("front-pod", pod.reported(func(o *registry.Observed) { o.PodUnready = "a container starts" }))
		if got := fmt.Sprint(s.Ready, s.Spare, s.Pods, s.Direct); got != "[] [10.48.1.4] [front-pod.service] false" {
			t.Errorf("a pod that is not ready: %s", got)
		}
		if s := after("front-pod", pod.reported(nil)); len(s.Ready) != 1 {
			t.Errorf("a pod that is ready: %+v", s)
		}
		db.text += "EndpointMode=dnsrr\n"
		if s := after("db", db.submitted()...); !s.Direct {
			t.Errorf("with dnsrr: %+v", s)
		}
		db.text += "SeesReplicas=yes\n"
		c.write(db.submitted()...)
		if views := c.received(f); fmt.Sprint(views[len(views)-1].Scrapers) != "[shop-db.service]" {
			t.Errorf("with a scraper: %+v", views)
		}
	})
}
