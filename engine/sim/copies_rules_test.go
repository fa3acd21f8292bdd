package sim

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/engine/sim/exception"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// checkOneInstant is told of each start. No volume of the group may have a write that came after
// one which another volume lacks.
func (s *systemd) checkOneInstant(u unit.Name, l *ledger) {
	mounts := s.machine.mountsOf(l.kind)
	for _, a := range mounts {
		last, _ := stateIn(a.dir)
		for _, b := range mounts {
			apart := l.wasApart && filepath.Dir(a.dir) != filepath.Dir(b.dir)
			has, _ := stateIn(b.dir)
			lacking := l.lacks(has, l.writes[last].beside[b.volume])
			if len(lacking) > 0 && len(s.wrong) == 0 && !s.Excuses(exception.UnmergedVolumes, apart) {
				s.broken("%s starts %s on a state that never existed: %s has write %d, and %s lacks the earlier %v", s.machine.name, u, a.volume, last, b.volume, lacking)
			}
		}
	}
}

// checkWriter is told of each write. It must be on the only machine that writes, and find all that
// was written before.
func (s *systemd) checkWriter(u unit.Name, v mount) {
	l, m := s.ledgerOf(v.volume), s.machine
	if len(s.wrong) > 0 {
		return
	}
	for _, other := range s.machines {
		isSame := func(o mount) bool { return o.volume == v.volume }
		mounted := other != m && slices.ContainsFunc(other.mountsOf(l.kind), isSame)
		if mounted && !s.Excuses(exception.BrokenWriter, other.pool.failed) {
			s.broken("%s and %s both write to %s", m.name, other.name, v.volume)
		}
	}
	switch found, there := stateIn(v.dir); {
	case !there || v.dir != m.pool.Store.Volumes().Dir(v.volume):
		s.broken("%s runs %s, and its volume %s was taken from under it", m.name, u, v.volume)
	case found == l.current[v.volume]:
	case m.excuseRevert(v.volume, found):
	default:
		s.broken("%s runs %s on a copy of %s that lacks the writes %v, and has %v, which were given up",
			m.name, u, v.volume, l.lacks(found, l.current[v.volume]), l.lacks(l.current[v.volume], found))
	}
	if m.pool.reverted.on {
		m.excuseRevertBeside(v.volume)
	}
}

// excuseRevert makes the state that a reverted primary has found the current one, and returns true,
// if the primary can't know of a newer state.
func (m *machine) excuseRevert(volume string, found state) bool {
	if !m.Excuses(exception.RevertedServes, m.pool.reverted.on && !m.couldFindNewer(volume, found)) {
		return false
	}
	l := m.ledgerOf(volume)
	m.say("%s can't know that %s lacks the writes %v", m.name, volume, l.lacks(found, l.current[volume]))
	l.current[volume] = found
	return true
}

// excuseRevertBeside judges the other volumes of a written volume's dataset. The primary serves them
// all at once, but their units may start only after the exception has ended.
func (m *machine) excuseRevertBeside(written string) {
	_, d := m.datasetOf(written)
	for _, volume := range d.GetVolumes() {
		found, there := stateIn(m.pool.Store.Volumes().Dir(volume))
		if there && found != m.ledgerOf(volume).current[volume] {
			m.excuseRevert(volume, found)
		}
	}
}

// couldFindNewer says that a standby with a newer copy has been within reach since the machine's boot.
func (m *machine) couldFindNewer(volume string, found state) bool {
	name, d := m.datasetOf(volume)
	if d.GetPrimary() != string(m.id) {
		return true // the registry says so
	}
	if m.pool.disturbed.After(m.booted.Add(time.Second)) || m.lossy {
		return false
	}
	return slices.ContainsFunc(d.GetStandbys(), func(id string) bool {
		other := m.machineOf(registry.MachineID(id))
		answers := other.on && other.pool.disturbed.Before(m.booted) && other.lost.Before(other.booted) && other.booted.Add(time.Minute).Before(m.booted)
		return answers && other.hasNewer(name, volume, found)
	})
}

// hasNewer says that the machine's copy is closer to a volume's current state than another one.
func (m *machine) hasNewer(dataset, volume string, than state) bool {
	l := m.ledgerOf(volume)
	has, _ := m.copyOf(dataset, volume)
	return !m.pool.failed && len(l.lacks(has, l.current[volume])) < len(l.lacks(than, l.current[volume]))
}

// checkDataset looks at a change of a dataset's record.
func (w *world) checkDataset(name string, before registry.Record, e registry.Event) {
	l, was := w.ledgerOf(name), datasetIn(before)
	if e.Deleted {
		w.say("registry: %s has no record", name)
		for _, volume := range was.Volumes {
			if _, other := w.datasetOf(volume); other == nil && was.AcceptLoss {
				l.current[volume] = 0
				l.acceptLoss(volume)
			} else if other == nil && l.current[volume] > 0 {
				w.broken("the record of %s is deleted, which has data", volume)
			}
		}
		return
	}
	is := datasetIn(e.Record)
	if len(is.ConfirmsFor) == 0 {
		l.unrouted = max(l.unrouted, was.GetStretch())
	}
	if w.loud && describe(is) != describe(was) {
		w.say("registry: %s %s", name, describe(is))
	}
	if w.years != nil && is.Successor != was.GetSuccessor() {
		l.movedLate = was.GetMoveTo() != "" && w.years.reboots[registry.MachineID(is.Primary)].GetPhase() == registry.RebootPhase_REBOOT_DOWN
	}
	if is.Phase == registry.DatasetPhase_DATASET_HANDING_OVER {
		for u := range l.files() {
			w.book.wished[u] = time.Now()
		}
	}
	if was == nil || is.Term.Compare(was.Term) == 0 {
		return
	}
	if w.disturbTerm(name); is.InElection() {
		return
	}
	for _, volume := range slices.Concat(is.Volumes, w.unlistedVolumes(name)) {
		w.checkPromotion(name, volume, was, is)
	}
}

// unlistedVolumes are in a dataset, and in no record, as after a restore. They fail over with it.
func (w *world) unlistedVolumes(name string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(w.ledgerOf(name).current)), func(volume string) bool {
		has := func(m *machine) bool {
			target, _ := m.pool.Store.Volumes().Pooled(volume)
			_, there := m.copyOf(name, volume)
			return there && target == m.pool.Store.Path("pool", name, "live", volume)
		}
		return w.datasetNow(volume) != nil || !slices.ContainsFunc(w.machines, has)
	})
}

// describe leaves out what is empty. The text of protobuf differs from build to build.
func describe(d *registry.Dataset) string {
	if d == nil {
		return ""
	}
	text := fmt.Sprintf("%v is in %v, term %d, holder %s, standbys %v", d.Volumes, d.Phase, d.Term.GetCount(), d.Primary, d.Standbys)
	for _, part := range []string{
		"origin " + d.Origin, fmt.Sprint("dropped ", d.Dropped), fmt.Sprint("retiring ", d.Retiring),
		"successor " + d.Successor, fmt.Sprint("unready ", d.Unready), fmt.Sprint("outside ", d.Outside),
		fmt.Sprint("apart ", d.Apart), fmt.Sprint("joining ", d.Joining), fmt.Sprint("sources ", d.Sources), fmt.Sprint("erased ", d.Erased), describeGrant(d), "waits: " + d.Waits + d.JoinWaits,
	} {
		if !strings.HasSuffix(part, " ") && !strings.HasSuffix(part, "[]") {
			text += ", " + part
		}
	}
	return text
}

func describeGrant(d *registry.Dataset) string {
	g := d.PrimaryGrant()
	text := fmt.Sprint("grantors ", g.GetGrantors())
	if g.GetOpen() {
		text += fmt.Sprint(", closers ", g.Closers, " (short: ", g.Short, ", runs on: ", g.RunsOn, ")")
	}
	if c := d.Confirming; c != nil {
		text += fmt.Sprint(", confirming ", c.Standbys, " in stretch ", d.Stretch)
	}
	if len(d.Witnesses) > 0 {
		text += fmt.Sprint(", witnesses ", d.Witnesses)
	}
	return text
}

// checkPromotion checks that only an election gives writes up, and without an operator only those
// that no machine within reach has.
func (w *world) checkPromotion(name, volume string, was, is *registry.Dataset) {
	l, heir := w.ledgerOf(volume), w.machineOf(registry.MachineID(is.Primary))
	has, _ := heir.copyOf(name, volume)
	justReverted := heir.pool.reverted.on && time.Since(heir.pool.reverted.began) < lateMax+slack
	if w.Excuses(exception.BrokenHeir, heir.pool.failed) || w.Excuses(exception.RevertedHeir, justReverted) {
		return // the leader may have decided before the disk's fault; checkWriter judges what follows
	}
	if w.Excuses(exception.RestoreUnderWay, l.operation.mayHaveRestored(volume, has, newOrigin(was, is))) {
		return
	}
	lost := l.lacks(has, l.current[volume])
	newer := slices.IndexFunc(w.machines, func(m *machine) bool {
		return m.there() && m.hasNewer(name, volume, has) && !w.Excuses(exception.StalledCopy, m.isStalled(name))
	})
	regained := l.lacks(l.current[volume], has)
	if l.current[volume] = has; was.AcceptLoss {
		l.acceptLoss(volume)
	}
	w.checkConfirmed(l)
	switch former := w.machineOf(registry.MachineID(was.Primary)); {
	case !was.AcceptLoss && l.writes[has].undone:
		w.broken("the copy of %s on %s is promoted with write %d, which a restore has undone", volume, heir.name, has)
	case len(lost) == 0, w.Excuses(exception.AcceptedLoss, was.AcceptLoss):
	case !was.InElection() && w.Excuses(exception.RevertedYields, former.pool.reverted.on):
	case !was.InElection(), l.faultless && !w.Excuses(exception.InterruptedPrimary, l.interrupted.on):
		w.broken("%s moves to %s without the writes %v", volume, heir.name, lost)
	case len(regained) > 0 && w.Excuses(exception.RevertedYields, former.pool.reverted.on):
	case newer >= 0 && !w.countIsStale():
		w.broken("the copy of %s on %s is promoted without the writes %v, though %s has a newer one", volume, heir.name, lost, w.machines[newer].name)
	case l.writes[lost[len(lost)-1]].at.Sub(l.writes[lost[0]].at) <=
		time.Duration(is.MaxLossMs)*time.Millisecond+2*machineLease: // until it is fenced
	case l.always && !strings.Contains(l.copies, "MaxLoss="): // only confirmed writes count
	case heir == former && w.Excuses(exception.RevertedStays, heir.pool.reverted.on):
	case w.Excuses(exception.RevertedErases, former.pool.reverted.on && w.areErased(was, l, lost)):
	default:
		w.broken("the copy of %s on %s is promoted without the writes %v, which is more than MaxLoss=", volume, heir.name, lost)
	}
}

// areErased says that an election has nothing to wait for: all machines of the dataset are
// alive, and no disk has any of the lost writes.
func (w *world) areErased(d *registry.Dataset, l *ledger, lost []state) bool {
	for _, m := range w.machines {
		isAbsent := slices.Contains(d.Members(), string(m.id)) && w.latest[registry.AliveKey(m.id)].Key == ""
		stored := m.storedWrites()
		if isAbsent || slices.ContainsFunc(lost, func(n state) bool { return stored[&l.writes[n]] }) {
			return false
		}
	}
	return true
}

// newOrigin is the snapshot that a new primary starts from; empty if the primary has kept its copy.
func newOrigin(was, is *registry.Dataset) string {
	if is.Origin == was.Origin {
		return ""
	}
	return is.Origin
}

// interruptsCopies is told of each shutdown. A volume that had no machine to move to in time
// loses its last writes, because the model of systemd stops nothing before the power goes.
func (m *machine) interruptsCopies() {
	for name, d := range m.datasets() {
		if l := m.ledgerOf(name); d.Primary == string(m.id) && (d.Successor == "" || l.movedLate) {
			l.interrupted.begin()
		}
	}
}

// followsPrimary says that a unit may leave a machine, because its volumes are elsewhere or on their way.
func (w *world) followsPrimary(u unit.Name, from *machine) bool {
	for name, d := range w.datasets() {
		if name[:3] == kindOf(u) && (d.Primary != string(from.id) || d.Phase != registry.DatasetPhase_DATASET_SERVING) {
			return true
		}
	}
	return false
}

// keepsCopies says that the machine can hold volumes or stand by.
func (m *machine) keepsCopies() bool { return m.on && !m.unfit && !m.pool.failed }

// awaitsCopy says that a unit can't run: no machine fits, or only dead machines and broken pools
// have a whole copy. In every other case it must run in the end.
func (w *world) awaitsCopy(u unit.Name) bool {
	l := w.ledgers[kindOf(u)]
	if l == nil {
		return false
	}
	isLost := func(m *machine) bool { return !m.on || m.pool.failed }
	hasCopy := func(m *machine) bool {
		return !isLost(m) && !slices.ContainsFunc(w.usedVolumes(l), func(volume string) bool {
			name, _ := w.datasetOf(volume)
			_, there := m.copyOf(name, volume)
			return !there
		})
	}
	return !slices.ContainsFunc(w.machines, (*machine).keepsCopies) || slices.ContainsFunc(w.machines, isLost) && !slices.ContainsFunc(w.machines, hasCopy)
}

// copiesSettled checks that no write was discarded, and that each volume has its copies again.
func (w *world) copiesSettled() {
	if len(w.wrong) > 0 {
		return
	}
	stored := map[*write]bool{}
	for _, m := range w.machines {
		maps.Copy(stored, m.storedWrites())
	}
	for _, kind := range w.groups() {
		l := w.ledgers[kind]
		var missing []int
		for n := 1; n < len(l.writes); n++ {
			if !stored[&l.writes[n]] && !w.Excuses(exception.VanishedWrite, l.writes[n].excused) {
				missing = append(missing, n)
			}
		}
		if len(missing) > 0 {
			w.broken("the writes %v to %s are on no machine", missing, l.writes[missing[0]].volume)
		}
		if !w.Excuses(exception.AwaitsCopy, w.awaitsCopy(l.main())) {
			w.operationsSettled(l)
			for _, volume := range w.usedVolumes(l) {
				w.checkRecentCopies(volume)
			}
		}
	}
}

func (w *world) checkRecentCopies(volume string) {
	l := w.ledgerOf(volume)
	name, d := w.datasetOf(volume)
	if d != nil && w.machineOf(registry.MachineID(d.Primary)).pool.failed {
		w.broken("%s stays in a broken pool, though another machine has a whole copy: %s", volume, describe(d))
	}
	recent, possible := 0, 0
	for _, m := range w.machines {
		if !m.keepsCopies() && d.GetPrimary() != string(m.id) {
			continue
		}
		possible++
		has, there := m.copyOf(name, volume)
		if lacks := l.lacks(has, l.current[volume]); there && (len(lacks) == 0 || time.Since(l.writes[lacks[0]].at) < 15*time.Second) {
			recent++
		}
	}
	if recent != min(max(int(d.GetCopies()), 2), possible) || d.GetSuccessor() != "" {
		w.broken("%s has %d recent copies in the end: %v", volume, recent, d)
	}
}
