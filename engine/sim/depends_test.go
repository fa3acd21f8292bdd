package sim

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/hook/depends"
	"github.com/clusterd/clusterd/engine/sim/seeds"
	"github.com/clusterd/clusterd/registry"
)

// texts writes a service's text for its machine.
type texts func(does string, lines ...string) string

const (
	mustBeHealthy = "MustBeHealthy=yes"
	awaitsHealth  = "AwaitsHealth=db"
)

// composeStories has each seed tell one of the stories, with the services on random machines.
func composeStories(stories ...func(w *world, db, app texts)) seeds.Simulation {
	var each []uint64
	for i := range stories {
		each = append(each, uint64(1000+i))
	}
	return simulation(func(w *world) {
		w.project = &project{recovery: 2 * time.Second}
		w.found()
		first, second := pick(w.dice("db"), w.machines...), pick(w.dice("app"), w.machines...)
		stories[w.seed%uint64(len(stories))](w,
			func(does string, lines ...string) string { return service(database, first.name, does, lines...) },
			func(does string, lines ...string) string { return service(application, second.name, does, lines...) })
	}, 40, each...)
}

//test:norace it simulates many clusters
func TestComposeReleases(t *testing.T) {
	composeStories(checkNeverPassed, checkFailsForGood, neighbourInitializes, exitsUntilDatabaseListens, optionalDependency, checkIsMissing).Run(t)
}

func checkNeverPassed(w *world, db, app texts) {
	w.up(db(badCheck), app(""), registry.ReleasePhase_RELEASE_FAILED, time.Minute)
	w.up(db(badCheck+" 2"), app(""), good, time.Minute)
	w.expectUnknown("no earlier version has passed it")
	w.up(db(checked), app(""), good, time.Minute)
	for _, m := range w.machines { // the next leader knows that it has passed
		m.restart()
	}
	w.run(40 * time.Second)
	w.up(db(badCheck+" 3"), app(""), registry.ReleasePhase_RELEASE_ROLLED_BACK, time.Minute)
}

func checkFailsForGood(w *world, db, app texts) {
	w.project.recovery = 110 * time.Second
	for range 2 { // the second release doesn't change the database
		w.up(db(checked, mustBeHealthy), app("", awaitsHealth), registry.ReleasePhase_RELEASE_FAILED, 15*time.Second)
		w.expectActive(database, true, "after the release has failed")
		w.expectActive(application, false, "while its dependency is unhealthy")
	}
	w.run(2 * time.Minute)
	w.expectActive(application, true, "after the recovery")
}

func checkIsMissing(w *world, db, app texts) {
	does := pick(w.dice("program"), "", quits+"\n[X-Cluster]\nMayExit=yes")
	w.up(db(does, mustBeHealthy), app("", awaitsHealth), registry.ReleasePhase_RELEASE_FAILED, 15*time.Second)
	w.expectActive(application, false, "without a check of its dependency")
}

func neighbourInitializes(w *world, db, app texts) {
	w.up(db(needsInit, mustBeHealthy), app(""), good, time.Minute)
}

func exitsUntilDatabaseListens(w *world, db, app texts) {
	const retries, back = "Retries=18", registry.ReleasePhase_RELEASE_ROLLED_BACK
	w.project.recovery = 40 * time.Second
	w.up(db("1"), app(impatient, retries), good, 2*time.Minute)
	w.up(db("2"), app(impatient+" 2", retries), good, 2*time.Minute)
	w.expectActive(application, true, "after a good release")
	w.up(db("2"), app(crashes, retries), back, 15*time.Second) // it changes alone
	w.up(db("3"), app(crashes, retries), back, 3*time.Minute)
}

func optionalDependency(w *world, db, app texts) {
	const optional = "Optional=yes"
	switch w.dice("fault").IntN(4) {
	case 0:
		w.up(db("", optional), app("", awaitsHealth), good, 20*time.Second)
	case 1:
		w.up(db(crashes, optional), app("", awaitsHealth), registry.ReleasePhase_RELEASE_FAILED, 20*time.Second)
	case 2:
		w.up(db("broken\nType=oneshot", optional), app(""), registry.ReleasePhase_RELEASE_FAILED, 20*time.Second)
	case 3:
		w.up(db(badCheck, optional), app("", awaitsHealth), registry.ReleasePhase_RELEASE_FAILED, 20*time.Second)
	}
	w.expectActive(application, true, "without an optional dependency")
}

//test:norace it simulates many clusters
func TestDependsOnHoldsAfterReboots(t *testing.T) {
	composeStories(powerCut, dependencyStaysAway, rebootsAlone, anythingGoesWrong).Run(t)
}

func powerCut(w *world, db, app texts) {
	w.up(db(checked, mustBeHealthy), app("", awaitsHealth), good, time.Minute)
	r := w.dice("cut")
	w.project.recovery += r.upTo(110 * time.Second)
	for _, m := range w.machines {
		m.powerOff()
		w.after(r.upTo(pick(r, time.Second, time.Minute)), m.boot)
	}
	w.run(200 * time.Second)
	w.expectActive(application, true, "after a power cut")
	if w.project.early > 0 {
		w.broken("the application has started before its database")
	}
}

// apart runs the database on m1 and the application on m3, whose power then fails.
func (w *world) apart() (first, second *machine) {
	w.up(service(database, "m1", checked, mustBeHealthy), service(application, "m3", "", awaitsHealth), good, time.Minute)
	w.machines[2].powerOff()
	return w.machines[0], w.machines[2]
}

func dependencyStaysAway(w *world, _, _ texts) {
	first, second := w.apart()
	w.run(w.dice("later").upTo(4 * time.Second)) // so its lease may outlive the other's reboot
	first.powerOff()
	second.boot()
	w.run(time.Minute)
	w.expectActive(application, false, "while its dependency may still come")
	if w.dice("leader").sometimes(2) {
		w.machines[1].powerOff()
	}
	second.cut = w.dice("registry").sometimes(2)
	w.run(depends.WaitMax)
	second.cut = false // until then, it can't know that the unit is still its own
	w.run(30 * time.Second)
	w.expectActive(application, true, "after the time limit")
}

func rebootsAlone(w *world, _, _ texts) {
	_, second := w.apart()
	second.boot()
	w.after(w.dice("leader").upTo(20*time.Second), pick(w.dice("who"), w.machines...).restart)
	w.run(90 * time.Second)
	w.expectActive(application, true, "with a healthy dependency")
}

func anythingGoesWrong(w *world, db, app texts) {
	w.up(db(checked, mustBeHealthy), app("", awaitsHealth), good, time.Minute)
	w.suffer(time.Minute)
	if m := w.dead; m != nil {
		w.dead = nil
		m.boot()
	}
	w.run(2 * time.Minute)
	w.expectActive(application, true, "after the faults")
}
