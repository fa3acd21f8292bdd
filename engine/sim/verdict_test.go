package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

var (
	defects     = []string{dies, hangs, sickens, closes}
	defectTimes = []string{"0s", "3s", "9s"}
)

// forEachSite tells a story of one and of three replicas, as plain units and as containers.
func forEachSite(t *testing.T, does string, story func(w *world, site stack)) {
	for shapeName, shape := range map[string]shape{"one": single, "one with a stand-in": startsFirst, "three": instances} {
		for formName, form := range map[string]form{"plain": plainUnit, "container": composeContainer} {
			t.Run(fmt.Sprint(does, "/", shapeName, "/", formName), func(t *testing.T) {
				site := stack{{name: "www", shape: shape, form: form, does: webServer}}
				o := settleStories(0, nil, func(w *world, _ dice) { story(w, site) }).Tell(t, 1, true)
				if len(o.Wrong) > 0 {
					t.Error(o.Wrong, o.Story)
				}
			})
		}
	}
}

//test:norace it simulates many clusters
func TestNoBadVersionIsGood(t *testing.T) {
	for _, defect := range defects {
		for _, after := range defectTimes {
			forEachSite(t, defect+after, func(w *world, site stack) {
				w.deploy(site, good)
				w.deployDefect(site, defect+after)
			})
		}
	}
}

func (w *world) deployDefect(site stack, defect string) {
	u := w.deploy(site.with(0, webServer+" "+defect), rolledBack)
	if _, spread := u.second["www"]; spread || u.fewest["www"] < site[0].shape.available() {
		w.broken("the bad version reaches a second copy: %v", u)
	}
}

//test:norace it simulates many clusters
func TestNoGoodVersionIsRolledBack(t *testing.T) {
	for _, quirk := range []string{warmsUp + "45s", stumbles + "3s", stumbles + "10s"} {
		forEachSite(t, quirk, func(w *world, site stack) {
			w.deploy(site, good)
			if u := w.deploy(site.with(0, webServer+" "+quirk), good); u.fewest["www"] < site[0].shape.available() {
				w.broken("too few copies serve: %v", u)
			}
			before := w.project.extraChecks.Load()
			w.run(time.Minute)
			if after := w.project.extraChecks.Load(); before == 0 || after != before {
				w.broken("%d extra checks during the releases, and %d after them", before, after-before)
			}
		})
	}
}

//test:norace it simulates many clusters
func TestVerdictsHaveEvidence(t *testing.T) {
	settleStories(40, []uint64{35, 49, 75100074}, defectMeetsRestart, newServiceBreaks,
		newServicesAreWatchedTogether, alarmStopsFollowers, homelessInstanceWaits, knownVersionComesBack,
		settledUnitBreaks).Run(t)
}

func defectMeetsRestart(w *world, r dice) {
	site := stack{{name: "www", shape: pick(r, redundant...), does: webServer}}
	w.deploy(site, good)
	w.after(r.upTo(2*settleTime), pick(r, w.restartLeader, w.deposeLeader, pick(r, w.machines...).restart))
	w.deployDefect(site, pick(r, defects...)+pick(r, defectTimes...))
}

func newServiceBreaks(w *world, r dice) {
	does := webServer + " " + pick(r, defects...) + "3s"
	site := stack{{name: "www", shape: pick(r, single, instances, global), does: does}}
	w.release(site.files("1"), registry.ReleasePhase_RELEASE_FAILED, 3*time.Minute)
}

func newServicesAreWatchedTogether(w *world, r dice) {
	does := pick(r, webServer, "runs")
	u := w.deploy(stack{{name: "db", does: does}, {name: "api", does: does}, {name: "migrate", shape: oneshot}}, good)
	if u.first["migrate"]-u.all["api"] > 3*time.Second || u.first["api"]-u.all["db"] > 3*time.Second {
		w.broken("a watch delays the next start: %v", u)
	}
	if u.ended-u.all["api"] < registry.StartWatch*9/10 {
		w.broken("the last service is not watched: %v", u)
	}
}

// alarmStopsFollowers has the first instance break after its watch, while the second one warms up.
func alarmStopsFollowers(w *world, r dice) {
	site := stack{{name: "www", shape: pick(r, instances, global, numbered), does: webServer}}
	w.deploy(site, good)
	most := 0
	for at := time.Duration(0); at < 2*time.Minute; at += time.Second {
		w.after(at, func() { most = max(most, w.census(site[0], "release-1.").begun) })
	}
	u := w.deploy(site.with(0, webServer+" "+warmsUp+"20s "+pick(r, hangs, sickens, closes)+"40s"), rolledBack)
	if most != 2 {
		w.broken("the version reaches %d instances: %v", most, u)
	}
}

// homelessInstanceWaits gives the third instance a machine while the first one is watched.
func homelessInstanceWaits(w *world, r dice) {
	site := stack{{name: "www", shape: instances, does: webServer, options: "Conflicts=web-www@*.service\n"}}
	w.settings("cordon", w.machines[2], &registry.Settings{Version: registry.RecordVersion, Cordon: true})
	w.run(time.Second)
	w.release(site.files("1"), registry.ReleasePhase_RELEASE_FAILED, time.Minute)
	w.onceBegun(site[0], "release-1.", func() { w.after(r.upTo(8*time.Second), w.machines[2].restore) })
	if r.sometimes(2) {
		w.deploy(site, good)
		return
	}
	if u := w.deploy(site.with(0, webServer+" "+pick(r, defects...)+"9s"), rolledBack); len(u.second) > 0 {
		w.broken("the instance that waited gets the bad version: %v", u)
	}
}

func knownVersionComesBack(w *world, r dice) {
	does := pick(r, webServer, "runs")
	app := stack{{name: "www", shape: pick(r, redundant...), does: does, options: "UpdateSettle=30s\n"}}
	w.deploy(app, good)
	w.deploy(app, good)
	u := w.deployAs("release-0.", app, good)
	if u.ended > 30*time.Second || u.fewest["www"] < app[0].shape.available() {
		w.broken("the known version is tried again, or too few copies serve: %v", u)
	}
}

// settledUnitBreaks has a database break after its own watch, but before the end of the release.
func settledUnitBreaks(w *world, r dice) {
	app := stack{{name: "db", does: webServer}, {name: "www", options: "UpdateSettle=30s\n"}}
	w.deploy(app, good)
	w.deploy(app.with(0, webServer+" "+pick(r, hangs, sickens, closes)+"20s"), rolledBack)
}

// settledUnitKeepsCrashing has a database whose first crash comes after its own watch, and all further
// ones at once. The release may reach its end at any point of that loop.
func settledUnitKeepsCrashing(w *world, r dice) {
	app := stackWithSlowEnd(r)
	w.deploy(app, good)
	w.deploy(app.with(0, "runs "+dies+"20s "+diesAgain+"3s"), rolledBack)
}

func settledUnitCrashesOnce(w *world, r dice) {
	app := stackWithSlowEnd(r)
	w.deploy(app, good)
	w.deploy(app.with(0, "runs "+dies+"20s "+diesAgain+"24h"), good)
}

// settledUnitAwaitsSlowStart has a unit that exits for as long as a later one warms up.
func settledUnitAwaitsSlowStart(w *world, _ dice) {
	app := stack{{name: "front", does: "runs"}, {name: "www", does: webServer}}
	w.deploy(app, good)
	w.onceBegun(app[1], "release-1.", func() {
		for at := time.Second; at < 40*time.Second; at += time.Second {
			w.after(at, func() { w.exitAll(app[0], "release-1.") })
		}
	})
	w.deploy(app.with(1, webServer+" "+warmsUp+"45s"), good)
}

//test:norace it simulates many clusters
func TestSlowStartFailsNoSettledUnit(t *testing.T) {
	settleStories(4, []uint64{1}, settledUnitAwaitsSlowStart).Run(t)
}

// stackWithSlowEnd has releases that last for 22 to 42 s.
func stackWithSlowEnd(r dice) stack {
	settle := fmt.Sprintf("UpdateSettle=%.0fs\n", 12+r.upTo(20*time.Second).Seconds())
	return stack{{name: "db", does: "runs", retries: pick(r, 0, 5)}, {name: "www", does: "runs", options: settle}}
}

//test:norace it simulates many clusters
func TestCrashesAfterARolloutCount(t *testing.T) {
	settleStories(16, []uint64{2, 4}, settledUnitKeepsCrashing, settledUnitCrashesOnce).Run(t)
}
