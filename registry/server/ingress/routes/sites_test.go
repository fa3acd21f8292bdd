package routes

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
)

// story is what status says: outages in full, the other problems by name with their consequences,
// and undecided sites with a question mark.
func (c *cluster) story(volumes []api.CopyProblem) string {
	var told []string
	c.must(c.readFresh(c.Context(), func(p *status.Snapshot) error {
		known := attention.List(p.AllMachines(nil), slices.Collect(unitstatus.Of(p).List(nil)), p.Now)
		for _, v := range volumes {
			known = append(known, attention.OfCopies(v))
		}
		problems, undecided := attention.Explain(known, ingressstatus.SitesOf(p).Troubled(c.index.describe(p, all)), p.Now)
		for _, g := range attention.Groups(problems, 9) {
			text := g.About
			if g.Outage && g.Bad || g.Stopped {
				text += " " + g.What + " -> " + g.Next
			}
			for _, e := range g.Effects {
				text += " <" + e.About
			}
			told = append(told, text)
		}
		for _, site := range undecided {
			told = append(told, site.About+"?")
		}
		return nil
	}))
	return strings.Join(told, " | ")
}

func TestSitesThatAreDown(t *testing.T) {
	const hasData, isJob = "[Service]\nStateDirectory=rows\n", "[Service]\nType=oneshot\n"
	after := func(names string) string { return "\n[Unit]\nAfter=" + names + "\n" }
	alone := app{"web.service", "a", "Route=shop.test", "shop"}
	web, db := alone.with(alone.keys+after("db.service")), app{"db.service", "b", hasData, "shop"}
	cache1, cache2 := app{"cache@1.service", "b", "", "shop"}, app{"cache@2.service", "c", "", "shop"}
	cached := alone.with(alone.keys + after("cache@1.service cache@2.service"))
	tenant := alone.with(alone.keys + after("db@shop.service"))
	ownDB, otherDB := app{"db@shop.service", "b", hasData, "shop"}, app{"db@blog.service", "c", hasData, "shop"}
	failed := func(o *registry.Observed) { o.Active = "failed" }
	looping := func(o *registry.Observed) { o.Active, o.Sub = "activating", "auto-restart" }
	pulling := func(o *registry.Observed) {
		o.Active = "activating"
		o.SetCause(registry.PullReason("shop", "35MB/58MB"))
	}
	stopped := func(a app) ops {
		return append(a.submitted(func(u *registry.Unit) { u.Target = registry.Target_LOADED }),
			a.assigned(registry.Target_LOADED), a.reported(func(o *registry.Observed) { o.Active = "inactive" }))
	}
	bound := func(a app) registry.Op {
		return put(registry.PendingKey(a.name), &registry.Pending{Refusals: []*registry.Refusal{{Rule: "data"}}})
	}
	restorable := []api.CopyProblem{
		{Volume: "rows", Kind: "holder", What: "has no primary", Next: "clusterctl volume list", Bad: true, Units: []unit.Name{db.name}},
		{Volume: "rows", Kind: "restore", What: "is lost", Next: "clusterctl restore --set shop",
			Restores: true, Bad: true, Units: []unit.Name{db.name}},
	}
	const lost = "b is dead, and has its data -> bring b back, or see what else helps: clusterctl explain db | b <db"
	for _, row := range []struct {
		name     string
		apps     []app
		write    ops
		bIsDead  bool
		deployed bool // just now
		volumes  []api.CopyProblem
		want     string
	}{
		{name: "all is well", apps: []app{web, db}},
		{name: "only the database is lost", apps: []app{web, db}, bIsDead: true, write: ops{bound(db)}, want: "shop.test is down: " + lost},
		{name: "the site crashes without it", apps: []app{web, db}, bIsDead: true, write: ops{bound(db), web.reported(looping)}, want: "shop.test is down: " + lost + " <web"},
		{name: "it is not declared", apps: []app{alone, db}, bIsDead: true, write: ops{bound(db)}, want: "shop.test may be down: " + lost},
		{name: "it is declared through a migration, with a cycle", bIsDead: true, write: ops{bound(db)}, want: "shop.test is down: " + lost,
			apps: []app{alone.with(alone.keys + after("migrate.service")), {"migrate.service", "b", isJob + after("db.service web.service"), "shop"}, db}},
		{name: "it has a backup", apps: []app{web, db}, bIsDead: true, write: ops{bound(db)}, volumes: restorable,
			want: "shop.test is down: b is dead, and has its data -> clusterctl restore --set shop | b <volume rows <volume rows <db"},
		{name: "it waits for a restore", apps: []app{web, db}, deployed: true, volumes: restorable[1:],
			write: ops{db.reported(func(o *registry.Observed) {
				o.Active = "inactive"
				o.SetCause(registry.Reason{Kind: registry.KindWait, Text: "waits for a restore"})
			})},
			want: "shop.test is down: volume rows is lost -> clusterctl restore --set shop | volume rows <db"},
		{name: "it is of another set", apps: []app{alone, {db.name, "b", hasData, "blog"}}, bIsDead: true, write: ops{bound(db)}, want: "b <db"},
		{name: "a job with data fails", apps: []app{web, db.with(hasData + isJob)}, write: ops{db.reported(failed)}, want: "db"},
		{name: "only a standby is lost", apps: []app{web, db.on("c")}, bIsDead: true, volumes: []api.CopyProblem{{Volume: "rows", Kind: "standby b"}}, want: "b <volume rows"},
		{name: "one replica is left", apps: []app{cached, cache1, cache2}, write: ops{cache1.reported(failed)}, want: "cache@1"},
		{name: "none is left", apps: []app{cached, cache1, cache2}, write: ops{cache1.reported(failed), cache2.reported(failed)},
			want: "shop.test may be down: cache@1 failed on b -> clusterctl journal cache@1 | cache@1 | cache@2"},
		{name: "a crash loop is no mere warning", apps: []app{web}, deployed: true, write: ops{web.reported(looping)},
			want: "shop.test is down: web keeps restarting on a -> clusterctl journal web | web"},
		{name: "two hosts are one entry", apps: []app{alone.with("Route=shop.test www.test")}, write: ops{web.reported(failed)},
			want: "shop.test, www.test are down: web failed on a -> clusterctl journal web | web"},
		{name: "a deployment pulls", apps: []app{web}, deployed: true, write: ops{web.reported(pulling)}, want: "web | shop.test?"},
		{name: "a failover pulls", apps: []app{web}, write: ops{web.reported(pulling)}, want: "shop.test is down: web.service on a: it is starting -> clusterctl status web | web"},
		{name: "the database doesn't come up", apps: []app{web, db}, write: ops{db.reported(pulling)}, want: "shop.test is down: db is not ready -> clusterctl status db | db"},
		{name: "the database is updated", apps: []app{web, db}, deployed: true, write: ops{db.reported(pulling)}, want: "db | shop.test?"},
		{name: "the site was stopped", apps: []app{web, db}, write: append(stopped(web), db.reported(failed)),
			want: "db | shop.test is stopped: web is not started -> to serve it again: clusterctl start web"},
		{name: "its database was stopped", apps: []app{web, db}, write: stopped(db),
			want: "shop.test may be down: db is stopped -> to serve it again: clusterctl start db"},
		{name: "it takes long to listen", apps: []app{web}, deployed: true, want: "shop.test",
			write: ops{web.reported(func(o *registry.Observed) { o.Backend = &registry.Backend{} })}},
		{name: "another tenant's database is no replica", write: ops{ownDB.reported(failed)}, apps: []app{tenant, ownDB, otherDB},
			want: "shop.test is down: db@shop failed on b -> clusterctl journal db@shop | db@shop"},
		{name: "nor is it missed", write: ops{otherDB.reported(failed)}, apps: []app{tenant, ownDB, otherDB}, want: "db@blog"},
		{name: "the only ingress machine was removed", apps: []app{alone}, write: ops{put(registry.IngressKey, &registry.Ingress{MachineIds: []string{"gone"}})},
			want: "shop.test is down: no machine runs the ingress -> choose other machines: clusterctl ingress enable --machines MACHINES"},
		{name: "an undeclared tool was stopped", apps: []app{alone, db}, write: stopped(db)},
		{name: "the only ingress machine is dead", apps: []app{alone}, bIsDead: true, write: ops{put(registry.IngressKey, &registry.Ingress{MachineIds: []string{"b"}})},
			want: "shop.test is down: b is dead, and no other machine runs the ingress -> bring b back, or choose other machines: clusterctl ingress enable --machines MACHINES | b"},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t)
				for _, a := range row.apps {
					c.write(a.running()...)
					if row.deployed {
						c.write(a.submitted(func(u *registry.Unit) { u.ChangedUnixMs = time.Now().UnixMilli() })...)
					}
				}
				if row.bIsDead {
					c.gossipLoses("b")
					c.write(drop(registry.AliveKey("b")))
					c.seen("b", false, 0)
				}
				c.write(row.write...)
				pass(2 * time.Minute)
				if got := c.story(row.volumes); got != row.want {
					t.Errorf("\n got %s\nwant %s", got, row.want)
				}
			})
		})
	}
}
