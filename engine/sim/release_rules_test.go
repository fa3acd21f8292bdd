package sim

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/sim/exception"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/unit"
)

// The rules for releases know only the operators' directories and the units' records. They don't
// read a release's steps.

const (
	forward    = registry.ReleasePhase_RELEASE_FORWARD
	removing   = registry.ReleasePhase_RELEASE_REMOVING
	goingBack  = registry.ReleasePhase_RELEASE_BACK
	good       = registry.ReleasePhase_RELEASE_GOOD
	failed     = registry.ReleasePhase_RELEASE_FAILED
	rolledBack = registry.ReleasePhase_RELEASE_ROLLED_BACK
)

// checkRelease looks at a change of the registry.
func (w *world) checkRelease(before records, c registry.Changes) {
	for _, e := range c.Events {
		prefix, rest, _ := strings.Cut(e.Key, "/")
		switch prefix + "/" {
		case registry.SetsPrefix:
			w.checkSet(e)
		case registry.UnitsPrefix:
			if u := unit.Name(rest); w.inSet(u) {
				was, _ := registry.Decode[registry.Unit](before[e.Key])
				w.checkWrite(u, was, before)
			}
		case registry.FilesPrefix:
			if e.Deleted {
				w.checkKept(rest)
			}
		}
	}
	w.checkInstances(before)
}

func (s *shop) plan() *planned { return s.plans[s.release.Id] }

// checkSet follows the newest release, and works out what it has to go back to.
func (w *world) checkSet(e registry.Event) {
	record, _ := registry.Decode[registry.Set](e.Record)
	s, last := w.shop, w.shop.release
	s.release = apps.Latest(record)
	w.say("registry: %s (%v)", apps.Describe(setName, s.release), s.release.Phase)
	switch {
	case s.release.Id == last.GetId():
		w.checkPhase()
	case last.GetPhase() == removing && !last.First:
		s.old = s.plans[last.Id].want.statuses()
	case !apps.UnderWay(last) || last.First:
		s.old = s.plan().saw
		if last.GetPhase() == removing {
			maps.DeleteFunc(s.old, func(u unit.Name, _ unitStatus) bool { return s.plans[last.Id].want[u] == "" })
		}
	}
	w.interfere(8)
}

// checkPhase checks that a release ends wholly new or wholly old, and for a reason.
func (w *world) checkPhase() {
	s, now := w.shop, w.statuses()
	r, want := s.release, s.plan().want.statuses()
	switch r.Phase {
	case rolledBack:
		want = s.old
	case failed, good:
	case goingBack:
		if len(s.old) == 0 && r.Number == 1 {
			w.broken("the first release goes back")
		}
		if u := unit.Name(r.Failure.Unit); !s.faults && s.old[u].file == want[u].file && flawOf(s.plan().want[u]) == "broken" && kindOf(u) != "job" && !r.Failure.Rollout {
			w.broken("release %d goes back for %s, which it has not changed", r.Number, u)
		}
		return
	default:
		return
	}
	for u, has := range now {
		if want[u] == has {
			continue
		}
		notStarted := r.First && r.Phase == failed && want[u].file == has.file
		if w.Excuses(exception.NotStartedAfterJob, notStarted) ||
			w.Excuses(exception.JudgedLate, s.judgedLate(u, w.unitNow(u))) {
			want[u] = has
		}
	}
	for _, u := range append(w.namesInSet(), template) {
		if now[u] != want[u] {
			w.broken("%s is %v, not %v, though %s", u, now[u], want[u], apps.Describe(setName, r))
		}
	}
	w.checkVerdict()
}

// checkVerdict checks that only bad versions fail, and that they do.
func (w *world) checkVerdict() {
	s := w.shop
	r, p := s.release, s.plan()
	if f := r.Failure; f != nil && flawOf(p.want[unit.Name(f.Unit)]) == "" {
		excused := f.Unplaceable || strings.Contains(f.Cause, "--job-timeout") || strings.Contains(f.Cause, "to the cluster store")
		if s.calm || !w.Excuses(exception.GoodVersionFails, excused) {
			w.broken("%s, which is a good version", apps.Describe(setName, r))
		}
	}
	for u, want := range p.want.statuses() {
		flaw := flawOf(p.want[u])
		harmless := flaw == "" || u.IsTemplate() || kindOf(u) == "job" && p.back || flaw == slow && (!p.want.isAwaited(u) || !s.calm)
		provedGood := r.Phase == good && s.old[u] != want
		if provedGood && !harmless && !w.Excuses(exception.StrandedVersion, s.mayBeStranded(u)) {
			w.broken("release %d is good, and its %s is %s", r.Number, u, flaw)
		}
	}
}

// checkWrite checks the order in which a release changes units.
func (w *world) checkWrite(u unit.Name, was *registry.Unit, before records) {
	s, now := w.shop, w.unitNow(u)
	if !slices.Contains(w.names, u) && !u.IsTemplate() {
		w.names = append(w.names, u)
	}
	if now.Wish != nil {
		w.book.wished[u] = time.Now()
	}
	if now.File == "" {
		w.forget(u)
		return
	}
	if now.File == was.GetFile() && now.Target == was.GetTarget() || now.Generation != now.Release.GetGeneration() {
		return // it is not a change, or its own rollout takes it back
	}
	r, d := s.release, s.plan().want
	w.interfere(40)
	switch {
	case now.Release.Id != r.Id || !apps.UnderWay(r):
		w.broken("%s is changed by a release that is over", u)
	case r.Phase == goingBack:
		w.checkUndo(u, before)
		if now.Target != registry.Target_LAUNCHED {
			w.book.halted[u] = now.Generation
		}
	case d[u] != "" && now.Target == registry.Target_LAUNCHED:
		w.checkTurn(u)
	case d[u] != "":
	case now.Target == registry.Target_GONE && r.Phase != removing:
		w.broken("%s is removed before release %d has proved good", u, r.Number)
	case r.Phase != removing && !(isExclusive(u) && slices.ContainsFunc(d.names(), func(other unit.Name) bool { return kindOf(other) == kindOf(u) })):
		w.broken("%s is stopped first, though no unit needs what it holds", u)
	}
}

// checkTurn checks that the units before one have their new texts, and that jobs have succeeded.
func (w *world) checkTurn(u unit.Name) {
	p := w.shop.plan()
	for _, earlier := range p.want.after(u) {
		rec := w.unitNow(earlier)
		switch {
		case w.textOf(rec.File) != p.want[earlier] && rec.Rollout.GetFailed() == "":
			w.broken("%s changes before %s", u, earlier)
		case kindOf(earlier) == "job" && !p.back && !w.book.worked[run(earlier, rec.Generation)] && (!registry.IsFinished(rec) || rec.Failure != ""):
			w.broken("%s changes, and %s has not succeeded", u, earlier)
		}
	}
}

// checkUndo checks that the units after one have gone back before it does.
func (w *world) checkUndo(u unit.Name, before records) {
	d := w.shop.plan().want
	for _, later := range d.names() {
		rec, _ := registry.Decode[registry.Unit](before[registry.UnitKey(later)])
		isBack := apps.StateOf(rec) == nil || rec.File == w.shop.old[later].file
		if slices.Contains(d.after(later), u) && !isBack && !w.Excuses(exception.JudgedLate, w.shop.judgedLate(later, rec)) {
			w.broken("%s goes back before %s", u, later)
		}
	}
}

// checkKept checks that no file of a kept release is deleted.
func (w *world) checkKept(file string) {
	record, _, _ := apps.Read(records(w.latest), setName)
	for _, r := range record.Releases {
		texts := slices.Collect(maps.Values(w.shop.plans[r.Id].want.statuses()))
		if slices.Contains(r.Parts, file) || slices.ContainsFunc(texts, func(s unitStatus) bool { return s.file == file }) {
			w.broken("a file of release %d is deleted", r.Number)
		}
	}
}

// checkInstances checks that a release leaves MinAvailable= instances healthy, as checkAvailable
// does for an update. Removed instances count too, unless faults may have hit the others, or those go
// back to a bad version: the set has to end wholly old.
func (w *world) checkInstances(before records) {
	s := w.shop
	backToBad := s.release.GetPhase() == goingBack && flawOf(w.textOf(s.old[template].file)) != ""
	var stopped, left []unit.Name
	for _, u := range w.names {
		if kindOf(u) != instanceKind {
			continue
		}
		if m, was := w.serving(before, u); was != nil && was.Target == registry.Target_LAUNCHED {
			w.healthy[u] = time.Now()
			now, _ := registry.Decode[registry.Assignment](w.latest[registry.AssignmentKey(m.id, u)])
			overdue := was.Generation < w.book.halted[u] // the next release has overtaken a rollback's order to stop
			updated := now.GetTarget() == registry.Target_LAUNCHED && now.File != was.File
			updateCounts := updated && !w.Excuses(exception.OverdueStop, overdue)
			removalCounts := now.GetTarget() == registry.Target_GONE &&
				!w.Excuses(exception.RemovedInstance, !s.calm || backToBad)
			if updateCounts || removalCounts {
				stopped = append(stopped, u)
				delete(w.healthy, u)
			}
		}
		if time.Since(w.healthy[u]) <= slack {
			left = append(left, u)
		}
	}
	if len(stopped) > 0 && len(left) < minAvailable && w.unitNow(instanceKind+"@1.service").Target == registry.Target_LAUNCHED {
		w.broken("a release stops %v, and leaves only %v healthy", stopped, left)
	}
}

// losesNothing says that a unit may leave a machine for a version that no machine takes, since it
// doesn't run there, or goes back to that version, or got it while that machine was dead.
func (w *world) losesNothing(u unit.Name, m *machine) bool {
	r, file := m.systemd.runs[u], w.unitNow(u).File
	if r != nil && flawOf(r.file) == nowhere && w.shop.mayBeStranded(u) {
		return true
	}
	down := r == nil || !r.alive() || r.active == "deactivating"
	return w.shop != nil && flawOf(w.textOf(file)) == nowhere && (down || w.shop.old[u].file == file || w.unitNow(u).Rollout.GetFailed() != "")
}

// holdsAlone is told of each start: a unit's predecessor has given up its volume or its port.
func (s *systemd) holdsAlone(u unit.Name) {
	if s.shop == nil || !isExclusive(u) {
		return
	}
	for other, r := range s.runs {
		overlaps := other != u && kindOf(other) == kindOf(u) && r.alive()
		if overlaps && !s.Excuses(exception.RenameOverlap, s.shop.faults) {
			s.broken("%s starts %s while %s still runs", s.machine.name, u, other)
		}
	}
}

// checkCopies checks that all machines run what the records say, and nothing else.
func (w *world) checkCopies() {
	all := w.statuses()
	for _, u := range w.namesInSet() {
		text, runs := w.textOf(all[u].file), 0
		if w.Excuses(exception.BadVersionLeft, flawOf(text) != "") {
			continue // MinAvailable= keeps healthy copies from going back to a bad version
		}
		for _, m := range w.machines {
			if r := m.systemd.runs[u]; r != nil && r.alive() && !w.Excuses(exception.UnclaimedCopy, w.isUnclaimed(u, m)) {
				if runs++; !runAlike(r.file, text) {
					w.broken("%s runs on %s with another text than its own", u, m.name)
				}
			}
		}
		wanted := 0
		if all[u].target == registry.Target_LAUNCHED && kindOf(u) != "job" {
			if wanted = 1; kindOf(u) == globalKind {
				wanted = len(w.machines)
			}
		}
		if runs != wanted {
			w.broken("%s is %v, and runs %d times", u, all[u], runs)
		}
	}
}

// isUnclaimed reports whether a machine has started a unit only after it was destroyed, as a systemd
// may that was stuck. Such a copy is listed for the operator.
func (w *world) isUnclaimed(u unit.Name, m *machine) bool {
	o, _ := registry.Decode[registry.Observed](w.latest[registry.ObservedKey(m.id, u)])
	return w.shop.faults && w.unitNow(u).File == "" && o.GetUnclaimed()
}

// runAlike reports whether two texts are the same for a machine.
func runAlike(a, b string) bool {
	a, _, _ = strings.Cut(a, "[X-Cluster]")
	b, _, _ = strings.Cut(b, "[X-Cluster]")
	return a == b
}

// mayBeStranded reports whether all copies of a unit may have been on dead machines, where a
// release can't judge them.
func (s *shop) mayBeStranded(u unit.Name) bool {
	return s.faults || !s.calm && (isExclusive(u) || kindOf(u) == globalKind && s.old[u].target != registry.Target_LAUNCHED)
}

// judgedLate reports whether a version may have been taken back after its own release had ended: a
// stranded unit is judged once it has a machine, and its template goes back with it.
func (s *shop) judgedLate(u unit.Name, rec *registry.Unit) bool {
	withInstances := u.IsTemplate() && rec.Who == rolling.Engine && rec.Generation != rec.Release.GetGeneration()
	return s.mayBeStranded(u) && (rec.Rollout.GetFailed() != "" || withInstances)
}
