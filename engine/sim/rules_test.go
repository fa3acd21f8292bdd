package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/engine/sim/exception"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

const (
	grace   = 30 * time.Second        // how long a machine whose lease ran out is waited for
	settle  = 2 * time.Second         // the same, when gossip agrees that it is dead
	silence = 5500 * time.Millisecond // or that long since gossip lost it
	slack   = 3 * time.Second         // within which what was decided may be out of date
)

// book is what the rules need to know of the past.
type book struct {
	orders   map[unit.Name]*registry.Unit // as operators gave them last, and were told that they count
	promised map[string]bool              // all that machines were ever told to run
	silent   map[registry.MachineID]time.Time
	counted  time.Time               // when the number of silent machines last changed
	restored time.Time               // when the registry was last restored
	work     map[unit.Name][]piece   // what jobs have done, and can be known to have
	worked   map[string]bool         // all generations of jobs that did their work
	wished   map[unit.Name]time.Time // when an operator last wanted a unit elsewhere
	drained  map[registry.MachineID]time.Time
	left     map[string]time.Time // when units went elsewhere, by the machine's key of them
	unknown  map[string]bool      // the reports that silent or displaced machines lacked when their units were deleted
	halted   map[unit.Name]uint64 // the generation in which a rollback last told a unit to stop
}

// piece is a job's work.
type piece struct {
	generation uint64
	on         *machine
	at         time.Time
}

func newBook() book {
	return book{
		orders: map[unit.Name]*registry.Unit{}, promised: map[string]bool{}, worked: map[string]bool{}, work: map[unit.Name][]piece{},
		silent: map[registry.MachineID]time.Time{}, wished: map[unit.Name]time.Time{}, drained: map[registry.MachineID]time.Time{},
		left: map[string]time.Time{}, unknown: map[string]bool{}, halted: map[unit.Name]uint64{},
	}
}

// check looks at a change of the registry.
func (w *world) check(c registry.Changes) {
	before := maps.Clone(w.latest)
	touched := map[unit.Name]bool{}
	for _, e := range c.Events {
		w.latest[e.Key] = e.Record
		if e.Deleted {
			delete(w.latest, e.Key)
		}
		if w.years != nil {
			w.checkChange(e)
		}
		prefix, rest, _ := strings.Cut(e.Key, "/")
		switch prefix + "/" {
		case registry.AlivePrefix:
			w.checkAlive(registry.MachineID(rest), e.Deleted)
		case registry.UnitsPrefix:
			if !w.inSet(unit.Name(rest)) {
				w.checkOrder(unit.Name(rest), e)
			}
		case registry.FilesPrefix:
			w.checkFile(rest, e)
		case registry.DatasetsPrefix:
			w.checkDataset(rest, before[e.Key], e)
		case registry.SettingsPrefix:
			w.noteSettings(e)
		case registry.AssignmentsPrefix:
			m, u, _ := registry.CutMachineUnit(rest)
			touched[u] = true
			w.checkAssignment(m, u, e)
			if lingers(before[e.Key]) {
				w.book.left[e.Key] = time.Now()
			}
		}
	}
	for _, u := range slices.Sorted(maps.Keys(touched)) {
		was, _ := registry.Decode[registry.Unit](before[registry.UnitKey(u)])
		if wish := was.GetWish(); wish != nil && len(wish.Declined) == 0 { // MinAvailable= may have put the move off
			w.book.wished[u] = time.Now()
		}
		w.checkPlaces(u, w.placesOf(before, u), w.placesOf(w.latest, u))
	}
	if w.hasTwoReleases {
		w.checkFloor()
	}
	if w.lans != nil {
		w.checkNetworks(before, c)
	}
	if w.shop != nil {
		w.checkRelease(before, c)
	} else if w.healthy != nil {
		w.checkAvailable(before)
	}
}

func (w *world) checkAlive(id registry.MachineID, gone bool) {
	if _, silent := w.book.silent[id]; silent == gone {
		return
	}
	w.book.counted = time.Now()
	if !gone && w.waitedFor(id) && w.machineOf(id).on {
		for _, r := range w.machineOf(id).systemd.runs {
			r.outlives = false // others may have been told to run it
		}
	}
	if delete(w.book.silent, id); gone {
		w.book.silent[id] = time.Now()
		w.machineOf(id).lost = time.Now()
		w.say("registry: %s is silent", id)
	}
}

func (w *world) noteSettings(e registry.Event) {
	for _, m := range w.machines {
		if e.Key != registry.SettingsKey(m.id) {
			continue
		}
		s, _ := registry.Decode[registry.Settings](e.Record) // a deleted record has no settings
		m.lacksTier.set(slices.Contains(s.GetMetadataRemoved(), tier))
		if s.GetDrain() {
			w.book.drained[m.id] = time.Now().Add(time.Hour)
		} else if w.book.drained[m.id].After(time.Now()) {
			w.book.drained[m.id] = time.Now()
		}
	}
}

// checkOrder checks that an order which was confirmed to an operator isn't lost: only a
// version that doesn't run may be taken back.
func (w *world) checkOrder(u unit.Name, e registry.Event) {
	order := w.book.orders[u]
	if e.Deleted {
		if order.Target != registry.Target_GONE {
			w.broken("the record of %s is deleted, which is to be %s", u, word(order.Target))
		}
		w.forget(u)
		return
	}
	now, err := registry.Decode[registry.Unit](e.Record)
	if err != nil {
		w.broken("the record of %s: %v", u, err)
		return
	}
	if registry.IsFinished(now) && !w.book.worked[run(u, now.Generation)] {
		w.broken("%s is known to have done its work of generation %d, and has not", u, now.Generation)
	}
	if now.Wish != nil {
		w.book.wished[u] = time.Now()
	}
	mayFitNowhere := w.ledgers != nil || w.lans != nil && w.awaitsMachine()
	unplaced := mayFitNowhere && strings.Contains(now.Rollout.GetFailed(), "can't be placed")
	switch back := now.Rollout.GetFailed() != "" && now.Generation == order.Generation+1; {
	case back && (w.isBroken(order) || w.Excuses(exception.GoodVersionFails, unplaced)):
		w.say("registry: the new version of %s is taken back: %s", u, now.Rollout.Failed)
		w.book.orders[u] = now
	case back:
		w.broken("a good version of %s is taken back: %s", u, now.Rollout.Failed)
		w.book.orders[u] = now
	case now.Generation != order.Generation || now.Target != order.Target || now.File != order.File:
		w.broken("%s is to be %s in generation %d, and its record says %s in %d", u, word(order.Target), order.Generation, word(now.Target), now.Generation)
	}
}

// forget is told of each unit that is deleted: another one of that name counts from 1 again.
func (w *world) forget(u unit.Name) {
	for id := range w.book.silent {
		key := registry.ObservedKey(id, u)
		w.book.unknown[key] = w.latest[key].Key == ""
	}
	for _, m := range w.machines {
		if r := m.systemd.runs[u]; r != nil {
			r.noted = false // its end is not the work of the next unit
		}
		if m.isDisplaced() {
			w.book.unknown[registry.ObservedKey(m.id, u)] = true
		}
	}
	delete(w.book.work, u)
	delete(w.book.halted, u)
	maps.DeleteFunc(w.book.worked, func(did string, _ bool) bool { return strings.HasPrefix(did, string(u)+" ") })
}

// isBroken says that the unit's text doesn't run.
func (w *world) isBroken(u *registry.Unit) bool {
	return strings.Contains(string(w.latest[registry.FileKey(unit.Hash(u.File))].Value), "broken")
}

func word(t registry.Target) string { return strings.ToLower(t.String()) }

// checkFile checks that no text that a unit needs is deleted.
func (w *world) checkFile(hash string, e registry.Event) {
	for u, order := range w.book.orders {
		if e.Deleted && order.File == hash && w.unitNow(u).File == hash {
			w.broken("the text of %s is deleted", u)
		}
	}
}

// run names a unit's run for a generation.
func run(u unit.Name, generation uint64) string { return fmt.Sprint(u, " ", generation) }

const anyGeneration = 0

// promise names what a machine was told to run.
func promise(m registry.MachineID, u unit.Name, generation uint64, file string) string {
	return fmt.Sprint(m, " ", u, " ", generation, " ", file)
}

func (w *world) checkAssignment(m registry.MachineID, u unit.Name, e registry.Event) {
	if e.Deleted {
		w.say("registry: %s is no longer assigned to %s", u, m)
		return
	}
	a, err := registry.Decode[registry.Assignment](e.Record)
	if err != nil {
		w.broken("assignment of %s to %s: %v", u, m, err)
		return
	}
	w.say("registry: %s is to be %s on %s, generation %d", u, word(a.Target), m, a.Generation)
	if a.Target != registry.Target_LAUNCHED {
		return
	}
	w.book.promised[promise(m, u, a.Generation, a.File)] = true
	w.book.promised[promise(m, u, anyGeneration, a.File)] = true
	if now := w.unitNow(u); registry.IsFinished(now) && now.Generation == a.Generation {
		w.broken("%s is to run on %s, and is known to have done its work", u, m)
	}
}

// placesOf are the machines that a unit is assigned to, except those that it is to leave.
func (w *world) placesOf(records map[string]registry.Record, u unit.Name) []*machine {
	var on []*machine
	for _, m := range w.machines {
		rec, there := records[registry.AssignmentKey(m.id, u)]
		if a, err := registry.Decode[registry.Assignment](rec); there && err == nil && a.Target != registry.Target_GONE && !a.Lingers {
			on = append(on, m)
		}
	}
	return on
}

// checkPlaces checks that a unit is on one machine, and only leaves it for a reason.
func (w *world) checkPlaces(u unit.Name, before, now []*machine) {
	if kindOf(u) == networkKind || isCompanion(u) { // it follows its members
		return
	}
	staying := slices.DeleteFunc(slices.Clone(now), func(m *machine) bool { return w.leavesWithOldCopy(u, m) })
	if len(now) > 1 && kindOf(u) != globalKind && !w.Excuses(exception.LeavingStandIn, len(staying) <= 1) {
		w.broken("%s is assigned to %d machines", u, len(staying))
	}
	for _, m := range now {
		delete(w.book.left, registry.AssignmentKey(m.id, u))
	}
	for _, m := range before {
		if !slices.Contains(now, m) {
			w.book.left[registry.AssignmentKey(m.id, u)] = time.Now()
		}
		if slices.Contains(now, m) || w.unitNow(u).Target < registry.Target_LOADED || w.unitNow(u).Target == registry.Target_GONE {
			continue
		}
		if why := w.staysOn(u, m); why != "" && !w.excusesMove(u, m) {
			w.broken("%s leaves %s, %s", u, m.name, why)
		}
	}
}

// waitedFor says that a machine without a lease has been silent for long enough to be dead.
func (w *world) waitedFor(id registry.MachineID) bool {
	since := w.book.silent[id]
	return time.Since(since) >= settle*9/10 || slices.ContainsFunc(w.machines, func(by *machine) bool {
		unheard := w.unheard[rumour{by.id, id}]
		return time.Since(unheard) >= silence*9/10 && since.Sub(unheard) < 2*silence*11/10
	})
}

// staysOn says why a unit that is to run may not leave a machine; empty: it may.
func (w *world) staysOn(u unit.Name, m *machine) string {
	since, silent := w.book.silent[m.id]
	away, left := w.latest[registry.AwayKey(m.id)]
	mark, _ := registry.Decode[registry.Away](away)
	missing, registered := 0, 0
	for _, other := range w.machines {
		if _, silent := w.book.silent[other.id]; !w.wasRemoved(other.id) {
			if registered++; silent {
				missing++
			}
		}
	}
	switch asked := max(time.Since(w.book.drained[m.id]), 0); {
	case !w.book.drained[m.id].IsZero() && asked < slack, time.Since(w.book.wished[u]) < time.Minute:
		return ""
	case w.wasRemoved(m.id), m.leavesToReboot():
		return ""
	case !silent:
		return "which is well"
	case !w.waitedFor(m.id) && !mark.GetShutdown():
		return fmt.Sprintf("which has been silent for %v only", time.Since(since).Round(time.Millisecond))
	case left && !mark.GetShutdown() && time.Since(since) > slack:
		return "whose clusterd was only stopped"
	case 2*missing > registered && !w.countIsStale():
		return fmt.Sprintf("though %d of %d machines are silent", missing, registered)
	}
	return ""
}

// excusesMove reports whether an exception lets a unit leave a machine on which it should stay.
func (w *world) excusesMove(u unit.Name, m *machine) bool {
	return w.Excuses(exception.FollowsData, w.followsVolume(u, m) || w.followsPrimary(u, m)) ||
		w.Excuses(exception.UnplaceableVersion, w.losesNothing(u, m)) ||
		w.Excuses(exception.NoSlice, w.cannotJoin(u, m)) ||
		w.Excuses(exception.UnfitMachine, w.ledgers[kindOf(u)] != nil && m.lacksTier.within(slack))
}

// countIsStale excuses a decision that the leader may have made before a machine came or went.
func (w *world) countIsStale() bool {
	return w.Excuses(exception.StaleCount, time.Since(w.book.counted) <= slack)
}

func (w *world) machineOf(id registry.MachineID) *machine {
	return w.machines[slices.IndexFunc(w.machines, func(m *machine) bool { return m.id == id })]
}

// startsFor is told of each start: a machine runs only what it was told to, and no job twice.
func (s *systemd) startsFor(u unit.Name, r *running, step agent.Request, asked time.Time) {
	generation := r.generation
	if s.restores > 0 {
		generation = anyGeneration // it goes on as it was, and counts on from what the backup says
	}
	p := promise(s.machine.id, u, generation, string(unit.HashOf([]byte(r.file))))
	if !s.book.promised[p] {
		s.broken("%s starts %s, generation %d, which it was never told to run: %s", s.machine.name, u, r.generation, step.Reason)
	}
	for _, done := range s.book.work[u] {
		queuedBefore := done.on != s.machine && asked.Before(done.at) // in the busy systemd of a lost machine
		switch {
		case done.generation != r.generation:
		case s.Excuses(exception.WorkOnLostMachine, done.on.lost.After(done.at)):
		case s.Excuses(exception.QueuedJob, queuedBefore):
		default:
			s.broken("%s starts %s, which had done its work on %s", s.machine.name, u, done.on.name)
		}
	}
}

// wasTold checks that a machine starts nothing that went elsewhere long before it asked
// systemd: one that was out of reach has to hear first what has changed.
// An update of a running service counts from its stop. The machine can't tell a partition from a
// lost quorum, and services keep running through both.
func (s *systemd) wasTold(step agent.Request, asked time.Time) {
	u := step.Unit
	update := run(u, step.Desired.Generation)
	stopped, isUpdate := s.updates[update]
	delete(s.updates, update)
	key := registry.AssignmentKey(s.machine.id, u)
	left, gone := s.book.left[key]
	tooLate := gone && !lingers(s.latest[key]) && asked.Sub(left) > machineLease+slack
	if tooLate && !s.Excuses(exception.UpdateWhileCutOff, isUpdate && stopped.Sub(left) <= machineLease+slack) {
		s.broken("%s starts %s, which went elsewhere %v before", s.machine.name, u, asked.Sub(left).Round(time.Second))
	}
}

// lingers reports whether an assignment tells a machine to run a unit until its next machine does.
func lingers(assignment registry.Record) bool {
	a, _ := registry.Decode[registry.Assignment](assignment)
	return a.GetLingers()
}

// worked is told of each job that has done its work. Another one may do it again if the
// machine ended before it could report that, or was out of reach, or was lost during the run
// and had the job taken from it.
func (s *systemd) worked(u unit.Name, r *running) {
	m := s.machine
	s.book.worked[run(u, r.generation)] = true
	_, silent := s.book.silent[m.id]
	_, assigned := s.latest[registry.AssignmentKey(m.id, u)]
	unreachable := silent || m.cut || m.stalled || m.isDisplaced()
	givenUp := m.lost.After(r.since) && !assigned
	if !s.Excuses(exception.UnreportedWork, !r.noted || unreachable || givenUp) {
		s.book.work[u] = append(s.book.work[u], piece{r.generation, m, time.Now()})
	}
}

// endsFor is told of each run that the agent ends: it needs a reason. A restart comes twice
// if clusterd died before it knew of the first.
func (s *systemd) endsFor(u unit.Name, r *running, step agent.Request) {
	to := step.Desired
	if _, drained := s.book.drained[s.machine.id]; r.outlives && !drained && s.book.wished[u].IsZero() {
		s.broken("%s stops %s, which ran when the registry was restored: %s", s.machine.name, u, step.Reason)
	}
	isUnchanged := to.Restart <= r.generation && unit.HashOf([]byte(r.file)) == to.File
	isToRunOn := r.noted && to.Target == registry.Target_LAUNCHED && isUnchanged
	if isToRunOn && !s.isAskedToJoin(r) {
		s.broken("%s stops %s, which is to run there: %s", s.machine.name, u, step.Reason)
	}
}
