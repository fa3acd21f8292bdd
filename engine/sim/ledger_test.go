package sim

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// ledger is what the rules know of a group of units with replicated volumes. The names of its
// units and volumes begin with its kind.
type ledger struct {
	layout
	writes    []write          // by their numbers, from 1
	current   map[string]state // by volume: what the next write must follow
	operation *driver          // nil: none is under way
	unrouted  uint64           // the last stretch that ended with its route
	confirmed []state          // the writes whose callers saw a success

	keepsCalling bool // callers don't slow down after the faults
	scripted     bool // only its story's faults happen

	faultless   bool  // nothing goes wrong, so no write may be given up
	interrupted spell // except that a primary was shut down, and the copies have not caught up yet
	movedLate   bool  // an operator chose the successor after the primary was told to reboot

	atNextTerm func() // a story's fault, which must strike before a replicator acts on the term
}

// state is the content of a volume: the number of its last write; 0: it is empty.
type state int

// stateFile has a volume's state.
const stateFile = "last-write"

type write struct {
	volume   string
	follows  state
	at       time.Time
	beside   map[string]state // the other volumes that the group had mounted
	synced   bool
	undone   bool // by a restore
	accepted bool // an operator has given it up
	excused  bool // it need not be on any machine: a disk has lost it, or it was undone
}

func newLedger(kind string, faultless bool) *ledger {
	return &ledger{layout: layout{kind: kind, copies: kind[2:]}, writes: make([]write, 1), current: map[string]state{}, faultless: faultless}
}

// lacks returns the writes of one state that another doesn't have, the oldest first.
func (l *ledger) lacks(has, of state) (lacking []state) {
	for has != of {
		if has > of {
			has = l.writes[has].follows
		} else {
			lacking, of = append(lacking, of), l.writes[of].follows
		}
	}
	slices.Reverse(lacking)
	return lacking
}

func (w *world) ledgerOf(volume string) *ledger { return w.ledgers[volume[:3]] }

// stateIn returns false if a volume's directory is missing.
func stateIn(dir string) (state, bool) {
	text, err := os.ReadFile(filepath.Join(dir, stateFile))
	if err != nil {
		_, err = os.Stat(dir)
	}
	n, _ := strconv.Atoi(string(text)) // without the file, it is empty
	return state(n), err == nil
}

// copyOf is what a unit would start from if the machine became the primary of a dataset.
func (m *machine) copyOf(dataset, volume string) (state, bool) {
	dir := m.pool.Store.Path("pool", dataset)
	if _, err := os.Stat(dir + "/live"); err == nil {
		if s, there := stateIn(m.pool.Store.Volumes().Dir(volume)); there { // it may not be in the dataset yet
			return s, true
		}
		// staged, but not renamed yet
		if target, _ := m.pool.Store.Volumes().Pooled(volume); target == filepath.Join(dir, "live", volume) {
			return stateIn(filepath.Join(dir, "live", ".adopting."+volume))
		}
		return stateIn(filepath.Join(dir, "live", volume))
	}
	text, _ := os.ReadFile(dir + "/state") // a machine without a copy has neither of these
	found, _ := os.ReadDir(dir + "/snapshots")
	stored, _ := registry.Decode[registry.DatasetReplica](registry.Record{Value: text})
	var newest registry.SnapshotID
	for _, e := range found {
		marks, _ := filepath.Glob(dir + "/arrival/*_" + e.Name()) // the pattern is valid
		isWhole := len(marks) == 0 && e.Name() != stored.GetNewest()
		if id := registry.ParseSnapshotID(e.Name()); isWhole && id.Compare(newest) > 0 {
			newest = id
		}
	}
	return stateIn(filepath.Join(dir, "snapshots", newest.String(), volume))
}

// storedWrites are the writes that are anywhere on the machine's disk.
func (m *machine) storedWrites() map[*write]bool {
	stored := map[*write]bool{}
	for path, text := range m.pool.Files(stateFile) {
		volume := filepath.Base(filepath.Dir(path))
		l := m.ledgerOf(volume[strings.LastIndex(volume, ".")+1:])
		for n, _ := strconv.Atoi(text); n > 0; n = int(l.writes[n].follows) {
			stored[&l.writes[n]] = true
		}
	}
	return stored
}

// mount is a volume of a container, whose directory stays the same for as long as that runs.
type mount struct{ volume, dir string }

// mountsOf are those of a group's units that run on the machine.
func (m *machine) mountsOf(kind string) (all []mount) {
	if !m.on {
		return nil
	}
	for _, u := range slices.Sorted(maps.Keys(m.systemd.runs)) {
		if r := m.systemd.runs[u]; kindOf(u) == kind && r.alive() && !r.frozen {
			all = append(all, r.mounts...)
		}
	}
	return all
}

// mountVolumes is told of each start, and returns false if that fails. Like nsrun, it makes a volume
// that is missing.
func (s *systemd) mountVolumes(u unit.Name, r *running) bool {
	l, p := s.ledgers[kindOf(u)], s.machine.pool
	if l == nil {
		return true
	}
	for _, volume := range volumesIn(r.file) {
		if err := p.Store.VolumeLocks().CheckUnlocked(volume); err != nil {
			s.say("%s: %v", s.machine.name, err)
			r.mounts = nil
			return false
		}
		if _, err := p.Store.Volumes().Ensure(volume); err != nil {
			s.broken("%s starts %s without a writable copy: %v", s.machine.name, u, err)
			return false
		}
		r.mounts = append(r.mounts, mount{volume, p.Store.Volumes().Dir(volume)})
	}
	s.checkOneInstant(u, l)
	return true
}

// keepWriting lets the running units write, now and then. After the faults they write less, which saves time.
func (w *world) keepWriting() {
	if w.idle {
		return
	}
	for _, m := range w.machines {
		for _, u := range slices.Sorted(maps.Keys(m.systemd.runs)) {
			if r := m.systemd.runs[u]; r.alive() {
				m.systemd.writes(u, r, false)
			}
		}
	}
	pause := 5 * time.Second
	if time.Since(w.began) > copiesTroubled+time.Minute {
		pause = 40 * time.Second
	}
	w.after(w.dice("writes").upTo(pause), w.keepWriting)
}

// writes has a unit write to each of its volumes, which it also does as it starts and as it ends.
// nsrun syncs them at the end.
func (s *systemd) writes(u unit.Name, r *running, ends bool) {
	l, m := s.ledgers[kindOf(u)], s.machine
	isStuck := r.frozen || m.hasHungDisk()
	if len(r.mounts) == 0 || m.pool.failed || isStuck {
		return
	}
	for _, v := range r.mounts {
		if s.checkWriter(u, v); len(s.wrong) > 0 {
			return
		}
		s.endRecoveries(v.volume)
		next := write{volume: v.volume, follows: l.current[v.volume], at: time.Now(), beside: map[string]state{}, synced: !l.buffers || ends}
		for _, other := range m.mountsOf(l.kind) {
			if !l.wasApart || filepath.Dir(other.dir) == filepath.Dir(v.dir) { // a merge may wait for a restart
				next.beside[other.volume], _ = stateIn(other.dir)
			}
		}
		if m.pool.Write(filepath.Join(v.dir, stateFile), strconv.Itoa(len(l.writes)), !l.buffers) != nil {
			break // the pool is full
		}
		l.current[v.volume], l.writes = state(len(l.writes)), append(l.writes, next)
	}
	if ends {
		m.pool.Sync()
	}
}

// loseCache is a power cut of the disk. It may lose only writes that were not synced.
func (m *machine) loseCache() {
	before := m.storedWrites()
	held := map[string]bool{}
	for _, l := range m.ledgers {
		for volume, current := range l.current {
			s, _ := stateIn(m.pool.Store.Volumes().Dir(volume))
			held[volume] = s == current && s > 0
		}
	}
	m.pool.PowerCut()
	after := m.storedWrites()
	for w := range before {
		w.excused = w.excused || !after[w] && !w.synced
	}
	for volume, was := range held {
		l := m.ledgerOf(volume)
		for w := &l.writes[l.current[volume]]; was && w.volume != "" && !after[w] && !w.synced; w = &l.writes[w.follows] {
			w.excused, l.current[volume] = true, w.follows
		}
		m.checkConfirmed(l)
	}
}
