package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
)

// crowd is enough visitors that each instance has several.
const crowd = 12

// siteFault is a kind of bad version.
type siteFault struct {
	does string
	// isProbed says that the first probes find it, so that no visitor meets it beside an old instance.
	isProbed     bool
	onlyVisitors bool
}

var siteFaults = []siteFault{
	{does: respondsWith + "500", isProbed: true},
	{does: respondsWith + "404", isProbed: true},
	{does: respondsWith + "502", isProbed: true},
	{does: neverResponds, isProbed: true},
	{does: failsWrites, onlyVisitors: true},
	{does: failsThird, isProbed: true},
	{does: breaksAfter + "8s"},
}

var siteShapes = map[string]shape{"one": single, "one with a stand-in": startsFirst, "three": instances}

// withdrawalMax is how long a canary may fail visitors: a second or two until their failures are evidence, and
// three more.
const withdrawalMax = 8 * time.Second

//test:norace it simulates many clusters
func TestVisitorsJudgeARelease(t *testing.T) {
	for _, fault := range siteFaults {
		for shapeName, shape := range siteShapes {
			for formName, form := range map[string]form{"plain": plainUnit, "container": composeContainer} {
				for _, visitors := range []int{0, crowd} {
					t.Run(fmt.Sprint(fault.does, "/", shapeName, "/", formName, "/", visitors, " visitors"), func(t *testing.T) {
						site := stack{{name: "www", shape: shape, form: form, does: uncheckedSite}}
						tellOnce(t, func(w *world, _ dice) { w.deployFault(site, fault, visitors) })
					})
				}
			}
		}
	}
}

func tellOnce(t *testing.T, story func(*world, dice)) {
	if o := settleStories(0, nil, story).Tell(t, 1, true); len(o.Wrong) > 0 {
		t.Error(o.Wrong, o.Story)
	}
}

// openSite deploys a site, and lets its audience visit for a while.
func (w *world) openSite(site stack, a audience) *ingressModel {
	in := w.enableIngress(a)
	w.deploy(site, good)
	in.beginChange()
	return in
}

func (w *world) deployFault(site stack, fault siteFault, visitors int) {
	in := w.openSite(site, audience{visitors: visitors})
	bad := site.with(0, uncheckedSite+" "+fault.does)
	if fault.onlyVisitors && visitors == 0 { // nothing can see it
		w.deploy(bad, good)
		return
	}
	u := w.deploy(bad, rolledBack)
	if _, spread := u.second["www"]; spread {
		w.broken("the bad version reaches a second instance: %v", u)
	}
	switch lasted := in.lastFail.Sub(in.firstFailed); {
	case site[0].shape == single, in.failed == 0:
	case fault.isProbed:
		w.broken("%d requests fail, although a probe can find the fault", in.failed)
	case lasted > withdrawalMax:
		w.broken("the canary fails %d requests in %v", in.failed, lasted)
	}
}

// goodUpdates are the controls. Each is a site that a wrong verdict would take for broken.
var goodUpdates = []func(*world, dice){
	func(w *world, r dice) { w.deployGood(r, "", audience{}) },
	func(w *world, r dice) { w.deployGood(r, unreadyFor+"45s", audience{visitors: crowd}) },
	func(w *world, r dice) { w.deployGood(r, respondsWith+pick(r, "401", "404"), audience{visitors: crowd}) },
	func(w *world, r dice) { w.deployGood(r, failsFew, audience{visitors: pick(r, 0, 1, crowd)}) },
	func(w *world, r dice) { w.deployGood(r, "", audience{visitors: pick(r, 0, 1, crowd), stranger: true}) },
	databaseIsDown,
	func(w *world, r dice) {
		w.deployGood(r, apiStartsFor+pick(r, "2s", "15s", "45s"), audience{visitors: crowd})
	},
}

func anySite(r dice, does string) stack {
	shape := pick(r, single, startsFirst, instances)
	form := pick(r, plainUnit, composeContainer)
	return stack{{name: "www", shape: shape, form: form, does: uncheckedSite + " " + does}}
}

func (w *world) deployGood(r dice, does string, a audience) {
	site := anySite(r, does)
	w.openSite(site, a)
	w.deploy(site, good)
	w.expectUnknown("")
}

// databaseIsDown has it fail before the update, or while an old instance is there to show that.
func databaseIsDown(w *world, r dice) {
	site := anySite(r, "")
	in := w.openSite(site, audience{visitors: pick(r, 0, crowd)})
	fail := func() {
		in.mu.Lock()
		defer in.mu.Unlock()
		in.databaseDown = true
	}
	if site[0].shape == single || r.sometimes(2) {
		fail()
		in.beginChange()
	} else {
		w.after(r.upTo(8*time.Second), fail)
	}
	w.deploy(site, good)
	w.expectUnknown("the previous version fail")
}

// expectUnknown checks why the last release is not known to work; empty: it is known.
func (w *world) expectUnknown(why string) {
	record, _, _ := apps.Read(records(w.latest), setName)
	got := apps.Latest(record).Unknown.GetCause()
	if !strings.Contains(got, why) || why == "" && got != "" {
		w.broken("%s; want the doubt %q", apps.Describe(setName, apps.Latest(record)), why)
	}
}

//test:norace it simulates many clusters
func TestGoodUpdatesStay(t *testing.T) {
	settleStories(200, []uint64{1, 2, 3, 4, 5, 6, 7}, goodUpdates...).Run(t)
}

//test:norace it simulates many clusters
func TestFirstReleaseMustRespond(t *testing.T) {
	for does, want := range map[string]registry.ReleasePhase{
		neverResponds: registry.ReleasePhase_RELEASE_FAILED, respondsWith + "500": good, respondsWith + "404": good,
	} {
		t.Run(does, func(t *testing.T) {
			tellOnce(t, func(w *world, _ dice) {
				w.enableIngress(audience{})
				w.release(stack{{name: "www", does: uncheckedSite + " " + does}}.files("release-0."), want, 3*time.Minute)
				w.expectUnknown(map[string]string{respondsWith + "500": "responds with 500"}[does])
			})
		})
	}
}

//test:norace it simulates many clusters
func TestUnchangedSiteJudgesARelease(t *testing.T) {
	for does, want := range map[string]registry.ReleasePhase{"runs": good, failsItsCallers: rolledBack} {
		t.Run(does, func(t *testing.T) {
			tellOnce(t, func(w *world, _ dice) {
				app := stack{
					{name: "api", shape: instances, does: "runs"},
					{name: "www", does: uncheckedSite, options: "Route=www.example.org\nRoutePort=80\n", unchanged: true},
				}
				w.openSite(app, audience{visitors: crowd})
				if u := w.deploy(app.with(0, does), want); want == rolledBack && u.second["api"] != 0 {
					w.broken("the bad version reaches a second instance: %v", u)
				}
			})
		})
	}
}

// After a migration, only the end of the update repairs the site.
//
//test:norace it simulates many clusters
func TestUnchangedSiteAwaitsTheUpdateAfterAMigration(t *testing.T) {
	for does, want := range map[string]registry.ReleasePhase{hasNewSchema: good, failsItsCallers: rolledBack} {
		t.Run(does, func(t *testing.T) {
			tellOnce(t, func(w *world, _ dice) {
				app := stack{
					{name: "migrate", shape: oneshot, does: "runs"},
					{name: "api", shape: instances, does: "runs " + needsOldSchema},
					{name: "www", does: uncheckedSite, options: "Route=www.example.org\nRoutePort=80\n", unchanged: true},
				}
				w.openSite(app, audience{visitors: crowd})
				w.deploy(app.with(1, "runs "+does), want)
			})
		})
	}
}

//test:norace it simulates many clusters
func TestReleaseAwaitsTheFailover(t *testing.T) {
	for name, c := range map[string]struct {
		does, options, unknown string
		want                   registry.ReleasePhase
	}{
		"a bad version":         {"runs " + dies + "8s", "Fencing=lease\n", "", rolledBack},
		"a good version":        {"runs", "Fencing=lease\n", "", good},
		"a unit that must wait": {"runs", "Fencing=manual\n", "its machine is dead", good},
	} {
		t.Run(name, func(t *testing.T) {
			tellOnce(t, func(w *world, _ dice) {
				app := stack{{name: "db", does: "runs", options: c.options}}
				w.deploy(app, good)
				w.after(3*time.Second, func() {
					runsIt := func(m *machine) bool { return m.systemd.runOf("web-db.service").active == "active" }
					w.machines[slices.IndexFunc(w.machines, runsIt)].powerOff()
				})
				w.release(app.with(0, c.does).files("release-1."), c.want, 4*time.Minute)
				w.expectUnknown(c.unknown)
				w.expectActive("web-db.service", c.unknown == "", "after the release")
			})
		})
	}
}

//test:norace it simulates many clusters
func TestQuickExitIsRolledBackQuickly(t *testing.T) {
	tellOnce(t, func(w *world, _ dice) {
		app := stack{{name: "db", does: "runs", retries: 18}, {name: "www", does: "runs", retries: 18}}
		w.deploy(app, good)
		if u := w.deploy(app.with(0, crashes), rolledBack); u.ended > 20*time.Second {
			w.broken("the rollback is slow: %v", u)
		}
	})
}
