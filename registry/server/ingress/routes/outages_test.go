package routes

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/reports"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
)

// proxyStory is what status says about sites and ingress machines, to a caller that sees one set.
func (c *cluster) proxyStory(set string) string {
	var told []string
	c.must(c.readFresh(c.Context(), func(p *status.Snapshot) error {
		routes := c.index.describe(p, func(name string) bool { return name == set })
		reported := reports.Read(p)
		problems, _ := attention.Explain(nil, reported.AddOutages(ingressstatus.SitesOf(p).Troubled(routes), routes), p.Now)
		for _, problem := range problems {
			told = append(told, problem.What)
		}
		for _, problem := range reported.Problems {
			told = append(told, problem.About)
		}
		for _, m := range reported.Dead {
			told = append(told, "records of "+m.Hostname)
		}
		return nil
	}))
	return strings.Join(told, " | ")
}

func TestWhatProxiesSeeCounts(t *testing.T) {
	web := app{"web.service", "a", "Route=shop.test", "shop"}
	db := app{"db.service", "a", "[Service]\nStateDirectory=rows\n", "shop"}
	says := func(m registry.MachineID, fact, value string) registry.Op {
		return put(registry.MachineKey(m), &registry.Machine{Hostname: string(m), Address: "10.0.0.9",
			Facts: map[string]string{fact: value}})
	}
	sees := func(m registry.MachineID, cause ingress.Cause) registry.Op {
		failing := []ingress.RouteFailure{{Route: "shop.test", Failure: ingress.Failure{Cause: cause}}}
		return says(m, ingress.FactFailingRoutes, ingress.FailuresFact(failing))
	}
	seesSome := func(f ingress.Failure) registry.Op {
		f.Partial = true
		f.Unproven = true
		failing := []ingress.RouteFailure{{Route: "shop.test", Failure: f}}
		return says("b", ingress.FactFailingRoutes, ingress.FailuresFact(failing))
	}
	down := func(m registry.MachineID) registry.Op { return says(m, registry.FactProxyDown, "yes") }
	is := func(a app, state string) registry.Op {
		return a.reported(func(o *registry.Observed) { o.Active = state })
	}
	hangs := sees("b", ingress.CauseTimeout)
	const noAnswer = "every request through b fails: web does not answer"
	for _, row := range []struct {
		name    string
		write   ops
		bIsDead bool
		want    string
	}{
		{name: "the unit looks sound", write: ops{hangs}, want: "is down: " + noAnswer},
		{name: "one proxy is cut off", write: ops{sees("b", ingress.CauseUnreachable)},
			want: "may be down: every request through b fails: the proxy can't reach web"},
		{name: "the last proxy is cut off", write: ops{sees("b", ingress.CauseUnreachable), down("c")},
			want: "is down: every request through b fails: the proxy can't reach web | ingress on c"},
		{name: "a unit explains it", write: ops{hangs, is(web, "failed")}, want: "is down: web failed on a"},
		{name: "a guess is confirmed", write: ops{hangs, is(db, "failed")},
			want: "is down: db failed on a; " + noAnswer},
		{name: "a deployment is no excuse", want: "is down: every request through b fails: no instance is ready (web.service on a: it is starting)",

			write: append(web.submitted(func(u *registry.Unit) { u.ChangedUnixMs = time.Now().UnixMilli() }),
				is(web, "activating"), sees("b", ingress.CauseNoInstance))},
		{name: "many requests fail", write: ops{seesSome(ingress.Failure{Cause: ingress.CauseStatus, Status: 502})},
			want: "partly down: many requests through b fail: web answers with status 502"},
		{name: "instances come and go", write: ops{seesSome(ingress.Failure{Cause: ingress.CauseNoInstance})},
			want: "partly down: many requests through b fail: no instance is ready"},
		{name: "an instance has come since", write: ops{sees("b", ingress.CauseNoInstance)}},
		{name: "it was stopped", want: "is stopped: web is not started", write: append(
			web.submitted(func(u *registry.Unit) { u.Target = registry.Target_LOADED }),
			web.assigned(registry.Target_LOADED), is(web, "inactive"), hangs)},
		{name: "the reporter has died", write: ops{hangs}, bIsDead: true, want: "records of b"},
		{name: "the reporter is no ingress machine",
			write: ops{hangs, put(registry.IngressKey, &registry.Ingress{MachineIds: []string{"c"}})}},
		{name: "a report is damaged", write: ops{says("b", ingress.FactFailingRoutes, "{")}, want: "ingress on b"},
		{name: "no proxy serves", write: ops{down("b"), down("c")},
			want: "is down: no ingress machine serves | ingress on b | ingress on c"},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t)
				c.write(put(registry.IngressKey, &registry.Ingress{MachineIds: []string{"b", "c"}}))
				c.write(web.running()...)
				c.write(db.running()...)
				c.write(row.write...)
				if row.bIsDead {
					c.gossipLoses("b")
					c.write(drop(registry.AliveKey("b")))
					c.seen("b", false, 0)
				}
				pass(2 * time.Minute)
				if got := c.proxyStory("shop"); got != row.want {
					t.Errorf("\n got %s\nwant %s", got, row.want)
				}
				if got := c.proxyStory("blog"); strings.Contains(got, "down") {
					t.Errorf("the deployer of another set sees: %s", got)
				}
			})
		})
	}
}
