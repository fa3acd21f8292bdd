package sim

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/engine/sim/exception"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// calm is how long a cluster that is left alone may still have something to write.
const calm = 80 * time.Second

// settled looks at a cluster that was left alone for long enough: all is as operators
// want it, the registry knows how it is, and nobody has anything left to do.
func (w *world) settled(since time.Time) {
	if w.unstuck.After(since) {
		w.run(w.unstuck.Sub(since))
		since = w.unstuck
	}
	for _, u := range slices.Sorted(maps.Keys(w.book.orders)) {
		w.checkSettled(u, w.book.orders[u])
	}
	for _, m := range w.machines {
		if _, alive := w.latest[registry.AliveKey(m.id)]; !alive && m.on {
			w.broken("%s is up, and the registry thinks it is not", m.name)
		}
	}
	if _, led := w.latest[registry.LeaderKey]; !led {
		w.broken("no engine leads")
	}
	if w.changed.After(since.Add(calm)) {
		w.broken("the registry was still written to %v after all was well", w.changed.Sub(since).Round(time.Second))
	}
}

func (w *world) checkSettled(u unit.Name, order *registry.Unit) {
	awaitsDead := w.awaitsReturn(u, order) || w.awaitsVolume(u)
	if w.Excuses(exception.AwaitsDeadMachine, awaitsDead) || w.Excuses(exception.AwaitsCopy, w.awaitsCopy(u)) {
		return
	}
	runs := 0
	for _, m := range w.machines {
		r := m.systemd.runs[u]
		listed := w.outlastsBrokenText(u, order, m) || w.outlastsRecord(u, registry.ObservedKey(m.id, u))
		if r != nil && r.alive() && !w.Excuses(exception.UnclaimedCopy, listed) {
			runs++
			w.checkRun(u, order, m, r)
		}
	}
	wanted := 0
	if order.Target == registry.Target_LAUNCHED && kindOf(u) != "job" && !w.isBroken(order) {
		wanted = 1
	}
	if runs != wanted {
		w.sayWhyWaits(u)
		w.broken("%s is to be %s, and runs %d times", u, word(order.Target), runs)
	}
	if w.isBroken(order) && registry.UnderWay(w.unitNow(u)) && w.hasFailed(u) {
		w.broken("the new version of %s has failed, and is not taken back", u)
	}
	if order.Target == registry.Target_LAUNCHED && kindOf(u) == "job" && !registry.IsFinished(w.unitNow(u)) {
		w.broken("%s has not done its work, as far as the registry knows", u)
	}
	if order.Target != registry.Target_GONE {
		return
	}
	for key := range w.latest {
		if strings.HasSuffix(key, "/"+string(u)) && !w.Excuses(exception.UnclaimedCopy, w.outlastsRecord(u, key)) {
			w.broken("%s was destroyed, and %s is still there", u, key)
		}
	}
}

// sayWhyWaits adds to the story what the registry has about a unit's state.
func (w *world) sayWhyWaits(u unit.Name) {
	if pending, is := w.latest[registry.PendingKey(u)]; is {
		w.say("registry: %s is pending: %q", u, pending.Value)
	}
	for _, m := range w.machines {
		if o, is := w.latest[registry.ObservedKey(m.id, u)]; is {
			report, _ := registry.Decode[registry.Observed](o)
			w.say("registry: %s reports %v", m.name, report)
		}
	}
}

// outlastsBrokenText reports whether a machine that was taken for dead has come back with a copy
// whose successor can't start. The engine leaves that copy running, and lists it as unclaimed.
func (w *world) outlastsBrokenText(u unit.Name, order *registry.Unit, m *machine) bool {
	o, _ := registry.Decode[registry.Observed](w.latest[registry.ObservedKey(m.id, u)])
	return order.Target == registry.Target_LAUNCHED && w.isBroken(order) && o.GetUnclaimed()
}

// outlastsRecord reports whether a machine has come back with a destroyed unit that it had never
// reported to this registry, or that its clone has reported as gone.
// A unit without a record is listed as unclaimed, and is left alone.
func (w *world) outlastsRecord(u unit.Name, report string) bool {
	o, _ := registry.Decode[registry.Observed](w.latest[report])
	return w.book.unknown[report] && o.GetUnclaimed() && w.unitNow(u).File == ""
}

// awaitsReturn reports whether nothing is done about a unit until a dead machine returns.
// Either that machine should drop the unit and hasn't confirmed it, or, as far as anybody
// knows, only its clusterd was stopped.
func (w *world) awaitsReturn(u unit.Name, order *registry.Unit) bool {
	if w.dead == nil {
		return false
	}
	_, left := w.latest[registry.AwayKey(w.dead.id)]
	_, there := w.latest[registry.AssignmentKey(w.dead.id, u)]
	_, seen := w.latest[registry.ObservedKey(w.dead.id, u)]
	return left && there || (there || seen) && order.Target == registry.Target_GONE
}

// checkRun compares a run with what was ordered, and with what the registry says of it.
func (w *world) checkRun(u unit.Name, order *registry.Unit, m *machine, r *running) {
	if string(unit.HashOf([]byte(r.file))) != order.File {
		w.broken("%s runs on %s with another text than its own", u, m.name)
	}
	o, err := registry.Decode[registry.Observed](w.latest[registry.ObservedKey(m.id, u)])
	if err != nil || o.Active != r.active || o.MainPid != r.pid || o.Generation != order.Generation {
		w.broken("%s is %s on %s with pid %d, and the registry has: %v", u, r.active, m.name, r.pid, o)
	}
}
