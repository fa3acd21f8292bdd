package routes

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/server/feed"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

var (
	web1 = app{"web@1.service", "a", "Route=shop.test", "shop"}
	web2 = app{"web@2.service", "b", "Route=shop.test", "shop"}
)

const (
	both     = "shop/ web@1=.1:80 web@2=.2:80"
	notReady = "shop/ web@1=.1:80 (web@2=.2:80)"
	onlyOne  = "shop/ web@1=.1:80"
)

// inShop runs a test with web1 and web2, and a follower on machine c that has the first table.
func inShop(t *testing.T, test func(*cluster, *follower)) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.write(slices.Concat(web1.running(), web2.running()[1:])...) // they have one file
		f := c.join("c")
		c.expect(f, both)
		test(c, f)
	})
}

type change struct {
	name    string
	write   ops
	unheard registry.MachineID
	after   time.Duration
	want    string
}

func checkChanges(t *testing.T, changes []change) {
	for _, tt := range changes {
		t.Run(tt.name, func(t *testing.T) {
			inShop(t, func(c *cluster, f *follower) {
				c.gossipLoses(tt.unheard)
				for _, op := range tt.write {
					c.write(op)
				}
				pass(tt.after)
				c.expect(f, tt.want)
			})
		})
	}
}

func report(edit func(*registry.Observed)) ops { return ops{web2.reported(edit)} }

func TestInstances(t *testing.T) {
	standIn, moved := web2, web2.on("c")
	standIn.name = web2.name.StandIn()
	drain := put(registry.SettingsKey("b"), &registry.Settings{Drain: true})
	checkChanges(t, []change{
		{name: "a withdrawn one stays, not ready", write: report(withdrawn), want: notReady},
		{name: "so does an unhealthy one", write: report(func(o *registry.Observed) { o.Health = "unhealthy" }), want: notReady},
		{name: "and a stopping one", write: report(func(o *registry.Observed) { o.Active = "deactivating" }), want: notReady},
		{name: "and one that is to leave", write: ops{web2.assigned(registry.Target_GONE)}, want: notReady},
		{name: "a new one is not ready before it is active", write: report(func(o *registry.Observed) { o.Active = "activating" }), want: notReady},
		{name: "nor before it is healthy", write: report(func(o *registry.Observed) { o.Health = "starting" }), want: notReady},
		{name: "nor listed before it has reported", write: ops{moved.assigned(registry.Target_LAUNCHED)}, want: "nothing"},
		{name: "a stopped one leaves", write: report(func(o *registry.Observed) { o.Active = "inactive" }), want: onlyOne},
		{name: "so does one of an earlier boot", write: report(func(o *registry.Observed) { o.Incarnation = "old" }), want: onlyOne},
		{name: "a stand-in serves its unit's routes", write: standIn.placed(), want: "shop/ cluster-standin-web@2=.2:80 web@1=.1:80 web@2=.2:80"},
		{name: "a unit that moves has two copies", write: moved.placed(), want: both + " web@2=.3:80"},
		{name: "a drained machine is avoided", write: ops{drain}, want: notReady},
		{name: "unless there is no other", write: ops{drain, web1.reported(withdrawn)}, want: "shop/ (web@1=.1:80) web@2=.2:80"},
		{name: "gossip alone makes a machine avoided", unheard: "b", after: feed.PollInterval, want: notReady},
		{name: "a death needs no event", write: ops{drop(registry.AliveKey("b"))}, unheard: "b", after: status.Settle + feed.PollInterval, want: onlyOne},
		{name: "a machine that lacks only its lease is a last resort", write: ops{drop(registry.AliveKey("b")), web1.reported(withdrawn)}, want: "shop/ (web@1=.1:80) web@2=.2:80"},
		{name: "a removed machine has none", write: ops{put(registry.RemovedKey("b"), &registry.Removed{})}, want: onlyOne},
		{name: "a machine has a new address", write: ops{machineAt("b", "2001:db8::2")}, want: onlyOne + " web@2=[2001:db8::2]:80"},
		{name: "a report that changes nothing sends nothing", write: report(func(o *registry.Observed) { o.MainPid = 7 }), want: "nothing"},
		{name: "nor does a unit without a route", write: app{name: "db.service", machine: "a"}.running(), want: "nothing"},
	})
}

func TestUntriedVersionGetsNoVisitors(t *testing.T) {
	untried := slices.Concat(
		web2.submitted(func(u *registry.Unit) { u.Rollout = &registry.Rollout{Generation: 1} }),
		report(func(o *registry.Observed) { o.Untried = true }),
	)
	with := func(more ...registry.Op) ops { return slices.Concat(untried, more) }
	checkChanges(t, []change{
		{name: "beside an old one", write: untried, want: notReady},
		{name: "whose machine has no lease", write: with(drop(registry.AliveKey("a"))), want: notReady},
		{name: "nor has its own", write: with(drop(registry.AliveKey("a")), drop(registry.AliveKey("b"))), want: notReady},
		{name: "unless it is alone", write: with(web1.reported(withdrawn)), want: "shop/ (web@1=.1:80) web@2=.2:80"},
	})
}

func TestReportsAreNotTrusted(t *testing.T) {
	slices := ops{put(registry.SubnetKey("n.network", "a"), &registry.MachineSubnet{Prefix: "10.48.1.0/24"}), put(registry.SubnetKey("n.network", "b"), &registry.MachineSubnet{Prefix: "10.48.2.0/24"})}
	member := func(address string) ops {
		joined := web2.with("Route=shop.test\nNetwork=n.network")
		return append(append(joined.running(), joined.reported(func(o *registry.Observed) {
			o.Backend.Network, o.Addresses = "n.network", map[string]string{"n.network": address}
		})), slices...)
	}
	stray := web2
	stray.name = web2.name.StandIn()
	checkChanges(t, []change{
		{name: "an address of its slice counts", write: member("10.48.2.2"), want: onlyOne + " web@2=10.48.2.2:80"},
		{name: "one of another machine's slice doesn't", write: member("10.48.1.2"), want: onlyOne},
		{name: "nor its gateway", write: member("10.48.2.1"), want: onlyOne},
		{name: "nor one without a slice", write: member("10.48.2.2")[:5], want: onlyOne},
		{name: "a port has 16 bits", write: report(func(o *registry.Observed) { o.Backend.Port = 1<<16 + 22 }), want: onlyOne},
		{name: "a report needs an assignment", write: ops{web2.on("c").reported(), stray.reported()}, want: "nothing"},
		{name: "and loses its place with it", write: ops{drop(registry.AssignmentKey("b", web2.name))}, want: onlyOne},
		{name: "a machine can't lead to the proxy's loopback", write: ops{machineAt("b", "127.0.0.1")}, want: onlyOne},
		{name: "nor to its link", write: ops{machineAt("b", "169.254.0.7")}, want: onlyOne},
		{name: "a control machine may be on loopback", write: ops{machineAt("b", "127.0.0.1"), put(registry.MemberKey("b"), &registry.Member{})}, want: onlyOne + " web@2=127.0.0.1:80"},
	})
}

func TestRoutes(t *testing.T) {
	rollout := func(u *registry.Unit) {
		u.Rollout = &registry.Rollout{Generation: 1, Before: &registry.UnitVersion{File: web2.file()}}
	}
	other := web2.with("Route=new.test")
	destroyed := other.submitted(func(u *registry.Unit) { u.Target = registry.Target_GONE })
	own := web2.with("Route=shop.test\nRouteCertificate=tls").submitted()
	checkChanges(t, []change{
		{name: "paths and hosts are sorted", write: web2.with("Route=shop.test/api *.a.test").submitted(), want: "*.a/ web@2=.2:80; " + onlyOne + "; shop/api web@2=.2:80"},
		{name: "an edit needs no restart", write: other.submitted(), want: "new/ web@2=.2:80; " + onlyOne},
		{name: "a rollout has the routes of both versions", write: other.submitted(rollout), want: "new/ web@2=.2:80; " + both},
		{name: "and each of them once", write: web2.with("Route=shop.test\nName=x").submitted(rollout), want: both},
		{name: "also if the new one has none", write: web2.with("").submitted(rollout), want: both},
		{name: "a unit gives up its last route", write: web2.with("").submitted(), want: onlyOne},
		{name: "a template has none", write: app{name: "web@.service", keys: "Route=t.test"}.submitted(), want: "nothing"},
		{name: "a unit that is not launched is stopped", want: "idle/ stopped; " + both,
			write: app{name: "idle.service", keys: "Route=idle.test"}.submitted(func(u *registry.Unit) { u.Target = registry.Target_INACTIVE })},
		{name: "a destroyed unit finishes its requests", write: append(destroyed[:2:2], web2.assigned(registry.Target_GONE)), want: "new/ stopped (web@2=.2:80); " + onlyOne},
		{name: "and then its host goes", write: append(destroyed[:2:2], web2.reported(func(o *registry.Observed) { o.Gone = true })), want: onlyOne},
		{name: "a secret that is missing has no revision", write: own, want: strings.Replace(both, "/", "/ {tls 0}", 1)},
	})
}

func TestSettingsAndSecrets(t *testing.T) {
	inShop(t, func(c *cluster, f *follower) {
		c.write(web2.with("Route=shop.test\nRouteCertificate=tls").submitted()...)
		c.told(f)
		c.write(put(registry.SecretKey("tls"), &registry.Secret{Revision: 3, Previous: 2, TakenBack: "it failed"}))
		c.expect(f, "shop/ {tls 2} web@1=.1:80 web@2=.2:80")
		c.write(put(registry.IngressKey, &registry.Ingress{Addresses: []string{"192.0.2.9/24"}}))
		c.expect(f, "nothing")
		c.write(put(registry.IngressKey, &registry.Ingress{AcmeDirectory: "https://ca.test", AcmeRoots: `"hosts":null`, TrustedProxies: []string{"10.0.0.0/8"}}))
		sent, err := c.received(f)
		c.must(err)
		table, err := c.Table(t.Context())
		c.must(err)
		if !reflect.DeepEqual(sent, table) || table.ACME.Directory != "https://ca.test" || len(table.TrustedProxies) != 1 || table.Epoch != 1 {
			c.Errorf("sent %+v\nmade %+v", sent, table)
		}
	})
}

func TestLateFollowerGetsNoOlderRevision(t *testing.T) {
	inShop(t, func(c *cluster, _ *follower) {
		c.write(put("other", &registry.Alive{}))
		table, err := c.received(c.join("a"))
		if c.must(err); table.Revision != int64(c.cache.Revision()) {
			c.Errorf("revision %d, and the cluster store has %d", table.Revision, c.cache.Revision())
		}
	})
}

func TestOnlyIngressMachinesFollow(t *testing.T) {
	edge := put(registry.IngressKey, &registry.Ingress{Metadata: "edge=yes"})
	for name, tt := range map[string]struct {
		write registry.Op
		want  string
	}{
		"disabled":        {drop(registry.IngressKey), "is not enabled"},
		"others named":    {put(registry.IngressKey, &registry.Ingress{MachineIds: []string{"a"}}), "is not an ingress machine"},
		"metadata is off": {put(registry.SettingsKey("c"), &registry.Settings{}), "is not an ingress machine"},
		"outdated":        {put(registry.MachineKey("c"), &registry.Machine{Hostname: "c"}), "upgrade it"},
		"removed":         {put(registry.RemovedKey("c"), &registry.Removed{}), "was removed"},
	} {
		inShop(t, func(c *cluster, f *follower) {
			c.write(edge, put(registry.SettingsKey("c"), &registry.Settings{Metadata: map[string]string{"edge": "yes"}}))
			c.expect(f, "nothing")
			c.write(tt.write, web2.reported(withdrawn))
			_, ended := c.received(f)
			_, refused := c.follow(c.Context(), "c")
			for _, err := range []error{ended, refused} {
				if api.ExitCode(err) != api.ExitRefused || !strings.Contains(err.Error(), tt.want) {
					c.Errorf("%s: %v", name, err)
				}
			}
		})
	}
}

func TestDisabledIngressKeepsNothing(t *testing.T) {
	inShop(t, func(c *cluster, _ *follower) {
		c.write(drop(registry.IngressKey))
		pass(0)
		c.write(web2.reported(withdrawn))
		if pass(0); c.index != nil || c.edition != nil || c.inbox.open || len(c.inbox.keys) > 0 {
			c.Error("the directory still follows the registry")
		}
		if _, err := c.Table(c.Context()); err == nil {
			c.Error("there is a table")
		}
		c.write(put(registry.IngressKey, &registry.Ingress{}))
		c.expect(c.join("c"), notReady)
	})
}

func TestCutOffControlMachineSendsNoTable(t *testing.T) {
	inShop(t, func(c *cluster, f *follower) {
		c.cut(true)
		c.gossipLoses("b")
		pass(feed.PollInterval)
		if _, err := c.received(f); summary(&c.edition.table) != both || api.ExitCode(err) != api.ExitNoAnswer {
			c.Errorf("got %v, %v; want to be sent to another control machine", summary(&c.edition.table), err)
		}
		if _, err := c.follow(c.Context(), "c"); err == nil {
			c.Error("a new follower was accepted")
		}
		c.cut(false)
		c.expect(c.join("c"), notReady)
	})
}

func TestOlderClaimKeepsTheHost(t *testing.T) {
	inShop(t, func(c *cluster, f *follower) {
		late := app{"a-late.service", "c", "Route=shop.test/api", "alpha"}
		history := func(versions ...*registry.UnitVersion) func(*registry.Unit) {
			return func(u *registry.Unit) { u.History = versions }
		}
		at := func(a app, ms int64) *registry.UnitVersion {
			return &registry.UnitVersion{File: a.file(), SubmittedUnixMs: ms}
		}
		edited, first := web1.with("Route=shop.test\nName=x"), late.with("Route=else.test")
		c.write(slices.Concat(edited.submitted(history(at(edited, 90), at(web1, 20))), web2.submitted(history(at(web2, 80))))...)
		c.write(slices.Concat(ops{first.stored()}, late.submitted(history(at(late, 30), at(first, 10))), late.placed())...)
		c.expect(f, "nothing")
		c.expectList(all, "shop.test shop 2/2", "shop.test/api alpha 0/1! its host belongs to web@1.service of another application, which named it first; remove Route= from one of them")
		c.expectList(func(set string) bool { return set == "alpha" }, "shop.test/api alpha 0/1! its host belongs to another application, which named it first; remove Route= from one of them")
		c.write(drop(registry.UnitKey(web1.name)))
		c.expect(f, "shop/api a-late=.3:80")
	})
}

func TestScaledInstanceIsInItsTemplatesSet(t *testing.T) {
	inShop(t, func(c *cluster, f *follower) {
		c.write(app{"web@3.service", "c", web1.keys, ""}.running()...)
		c.write(app{"web@.service", "", web1.keys, "shop"}.submitted()...)
		c.expect(f, both+" web@3=.3:80")
	})
}

func TestRestoreHoldsTheFirstTableBack(t *testing.T) {
	pending := put(registry.PendingKey(web2.name), &registry.Pending{})
	for name, tt := range map[string]change{
		"until the units are assigned":             {write: web2.placed(), want: notReady},
		"or all machines have reported":            {write: ops{alive("b")}, want: onlyOne},
		"or the others are given up":               {after: status.DeadAfter, want: onlyOne},
		"but not for ever without a leader":        {write: ops{drop(pending.Key)}, after: status.DeadAfter + assignWait, want: onlyOne},
		"but for longer than machines are awaited": {write: ops{drop(pending.Key)}, after: status.DeadAfter},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			c.write(slices.Concat(web1.submitted(), web2.submitted()[1:], ops{drop(registry.AliveKey("b"))})...)
			c.write(put(registry.ClusterKey, &registry.Cluster{Epoch: 2}))
			c.hears("a", ingress.AccessRuleReport{Epoch: 1})
			for _, step := range []ops{{web1.reported()}, {web1.assigned(registry.Target_LAUNCHED), pending}} {
				c.write(step...)
				if _, err := c.follow(t.Context(), "c"); api.ExitCode(err) != api.ExitNoAnswer {
					t.Fatalf("%s: too early: %v", name, err)
				}
			}
			c.write(tt.write...)
			pass(tt.after)
			got := ""
			if f, err := c.follow(t.Context(), "c"); err == nil {
				got = c.told(f)
				c.write(drop(registry.AssignmentKey("a", web1.name)))
				c.join("a") // it never waits again
			}
			if got != tt.want {
				t.Errorf("%s: told %q, want %q", name, got, tt.want)
			}
		})
	}
}

func randomChange(r *rand.Rand) ops {
	a := app{
		name: unit.Name(fmt.Sprint("u", r.IntN(4), ".service")), machine: registry.MachineID("ab"[r.IntN(2):][:1]), set: fmt.Sprint(r.IntN(2)),
		keys: []string{"", "Route=x.test", "Route=x.test/p y.test", "Route=y.test\nRouteCertificate=tls",
			"Route=x.test allow=::1", "Route=x.test/p password=tls", "Route=y.test redirect=x.test"}[r.IntN(7)],
	}
	copied := a
	if r.IntN(4) == 0 {
		copied.name = a.name.StandIn()
	}
	choices := []ops{
		a.submitted(), a.running(), append(copied.placed(), a.stored()), {drop(registry.UnitKey(a.name))},
		a.submitted(func(u *registry.Unit) { u.Target = registry.Target_GONE }),
		{a.stored(), copied.reported(withdrawn)}, {a.stored(), copied.assigned(registry.Target_GONE)},
		{drop(registry.AssignmentKey(a.machine, copied.name))}, {drop(registry.ObservedKey(a.machine, copied.name))},
		{alive(a.machine)}, {drop(registry.AliveKey(a.machine))},
		{put(registry.SettingsKey(a.machine), &registry.Settings{Drain: r.IntN(2) == 0})},
		{put(registry.SecretKey("tls"), &registry.Secret{Revision: r.Uint64N(3)})},
	}
	return choices[r.IntN(len(choices))]
}

func TestChangesAddUpToTheTableOfANewIndex(t *testing.T) {
	for seed := range uint64(12) {
		synctest.Test(t, func(t *testing.T) {
			c, r := newCluster(t), rand.New(rand.NewPCG(seed, 0))
			f := c.join("c")
			last := c.told(f)
			for step := range 150 {
				for range 1 + r.IntN(3) {
					c.write(randomChange(r)...)
				}
				if r.IntN(5) == 0 {
					c.gossipLoses(registry.MachineID("abc"[r.IntN(3):][:1]))
				}
				pass(time.Duration(1+r.IntN(12)) * feed.PollInterval)
				c.must(c.confirm(t.Context()))
				p := c.see(c.cache.View())
				if told := c.told(f); told != "nothing" {
					last = told
				}
				if want := summary(&(*edition)(nil).next(p.View, newIndex(p, openSecret).update(p), true).table); last != want {
					t.Fatalf("seed %d, step %d: told %q, want %q", seed, step, last, cmp.Or(want, "no routes"))
				}
			}
			c.write(registry.Op{Delete: registry.Prefix(registry.UnitsPrefix)})
			if pass(0); len(c.index.units)+len(c.index.hosts)+len(c.index.machines) > 0 {
				t.Fatalf("seed %d: without units the index has %+v", seed, c.index)
			}
		})
	}
}

func TestManyUnitsOnManyMachinesAreFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.fill(200, 200) // more than lookupsMax
		table, err := c.Table(t.Context())
		if c.must(err); strings.Count(summary(table), "=") != 200 || strings.Contains(summary(table), "(") {
			t.Errorf("got %s", summary(table))
		}
	})
}
