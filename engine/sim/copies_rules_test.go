package sim

import (
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// ledger is what the rules know of a replicated volume.
type ledger struct {
	written []time.Time // when each write was made, by its number
	current content     // what the next write must follow: all writes but those that promotions gave up

	faultless   bool // nothing goes wrong, so no write may be given up
	interrupted bool // except that a holder was shut down
	movedLate   bool // an operator chose the successor after the holder was told to reboot
}

// usersOf are the units that run on the machine with a volume.
func (m *machine) usersOf(volume string) (users []unit.Name) {
	if !m.on {
		return nil
	}
	for _, u := range slices.Sorted(maps.Keys(m.systemd.runs)) {
		if kindOf(u) == volume && m.systemd.runs[u].alive() {
			users = append(users, u)
		}
	}
	return users
}

// keepWriting lets the running units write, now and then.
func (w *world) keepWriting() {
	for _, m := range w.machines {
		for _, volume := range w.volumeNames() {
			for _, u := range m.usersOf(volume) {
				m.systemd.writes(u, m.systemd.runs[u])
			}
		}
	}
	w.after(w.dice("writes").upTo(5*time.Second), w.keepWriting)
}

// writes is one write of a unit, which also makes one as it starts and as it ends. It must be the
// only writer, and find all that was written before.
func (s *systemd) writes(u unit.Name, r *running) {
	volume, m := kindOf(u), s.machine
	l := s.ledgers[volume]
	if l == nil || r.pid == 0 || len(s.wrong) > 0 {
		return
	}
	for _, other := range s.machines {
		if other != m && len(other.usersOf(volume)) > 0 {
			s.broken("%s and %s both write to %s", m.name, other.name, volume)
		}
	}
	disk := m.pool.disks[volume]
	switch {
	case disk == nil || !disk.hasLive:
		s.broken("%s runs %s without a writable copy", m.name, u)
	case !slices.Equal(disk.live, l.current):
		s.broken("%s runs %s on a copy that lacks the writes %v, and has %v, which were given up", m.name, u, l.current.without(disk.live), disk.live.without(l.current))
	default:
		disk.live = append(slices.Clip(disk.live), len(l.written))
		l.current, l.written = disk.live, append(l.written, time.Now())
	}
}

func (c content) without(other content) content {
	return slices.DeleteFunc(slices.Clone(c), func(n int) bool { _, has := slices.BinarySearch(other, n); return has })
}

// checkDataset looks at a change of a volume's record. Only an election gives writes up, and
// without an operator only those that no machine within reach has.
func (w *world) checkDataset(volume string, before registry.Record, e registry.Event) {
	l, was := w.ledgers[volume], datasetIn(before)
	if e.Deleted {
		if w.say("registry: %s has no record", volume); len(l.current) > 0 && !was.AcceptLoss {
			w.broken("the record of %s is deleted, which has data", volume)
		}
		return
	}
	is := datasetIn(e.Record)
	w.say("registry: %s is in %v, term %d, holder %s from %q, standbys %v, dropped %v, successor %q; %s", volume, is.Phase, is.Term.Count, is.Holder, is.Origin, is.Standbys, is.Dropped, is.Successor, is.Waits)
	if w.years != nil && is.Successor != was.GetSuccessor() {
		l.movedLate = was.GetMoveTo() != "" && w.years.reboots[registry.MachineID(is.Holder)].GetPhase() == registry.RebootPhase_REBOOT_DOWN
	}
	if is.Phase == registry.DatasetPhase_DATASET_HANDING_OVER {
		w.book.wished[unit.Name(volume+".service")] = time.Now()
	}
	if was == nil || is.Term.Compare(was.Term) == 0 {
		return
	}
	if w.disturbTerm(volume); is.InElection() {
		return
	}
	heir := w.machineOf(registry.MachineID(is.Holder))
	has := heir.pool.disks[volume].data()
	lost := l.current.without(has)
	l.current = has
	switch {
	case len(lost) == 0:
	case !was.InElection(), l.faultless && !l.interrupted:
		w.broken("%s moves to %s without the writes %v", volume, heir.name, lost)
	case was.AcceptLoss:
	case l.written[lost[len(lost)-1]].Sub(l.written[lost[0]]) > time.Duration(is.MaxLossMs)*time.Millisecond+2*machineLease: // until it is fenced
		w.broken("the copy of %s on %s is promoted without the writes %v, which is more than MaxLoss=", volume, heir.name, lost)
	default:
		for _, m := range w.machines {
			if m.there() && time.Since(w.book.counted) > slack && len(lost.without(m.pool.disks[volume].data())) < len(lost) {
				w.broken("the copy of %s on %s is promoted without the writes %v, though %s has a newer one", volume, heir.name, lost, m.name)
			}
		}
	}
}

// interruptsCopies is told of each shutdown. A volume that had no machine to move to in time
// loses its last writes, because the model of the keeper sends no last snapshot.
func (m *machine) interruptsCopies() {
	for volume, l := range m.ledgers {
		if d := m.datasetNow(volume); d.GetHolder() == string(m.id) && (d.Successor == "" || l.movedLate) {
			l.interrupted = true
		}
	}
}

// followsHolder says that a unit may leave a machine, because its volume is elsewhere or on its way.
func (w *world) followsHolder(u unit.Name, from *machine) bool {
	d := w.datasetNow(kindOf(u))
	return d != nil && (d.Holder != string(from.id) || d.Phase != registry.DatasetPhase_DATASET_SERVING)
}

// awaitsCopy says that a unit waits for a dead machine, because no other one has a copy.
func (w *world) awaitsCopy(u unit.Name) bool {
	return w.ledgers != nil && w.dead != nil && !slices.ContainsFunc(w.machines, func(m *machine) bool { return m.on && m.pool.disks[kindOf(u)].hasData() })
}

// copiesSettled checks that no write was discarded, and that each volume has its copies again.
func (w *world) copiesSettled() {
	for _, volume := range w.volumeNames() {
		l, d := w.ledgers[volume], w.datasetNow(volume)
		var missing content
		for n := range l.written {
			missing = append(missing, n)
		}
		recent := 0
		for _, m := range w.machines {
			if disk := m.pool.disks[volume]; disk != nil {
				missing = missing.without(disk.data())
				for _, s := range disk.kept {
					missing = missing.without(s.content)
				}
				if lacks := l.current.without(disk.data()); m.on && disk.hasData() && (len(lacks) == 0 || time.Since(l.written[lacks[0]]) < 15*time.Second) {
					recent++
				}
			}
		}
		if len(missing) > 0 {
			w.broken("the writes %v to %s are on no machine", missing, volume)
		}
		up := len(slices.DeleteFunc(slices.Clone(w.machines), func(m *machine) bool { return !m.on }))
		if (recent != min(int(d.GetCopies()), up) || d.GetSuccessor() != "") && !w.awaitsCopy(unit.Name(volume+".service")) {
			w.broken("%s has %d recent copies in the end: %v", volume, recent, d)
		}
	}
}
