package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// spell is a time in which an exception applies.
type spell struct {
	on           bool
	began, ended time.Time
}

func (s *spell) begin() {
	s.on = true
	s.began = time.Now()
}

func (s *spell) end() {
	s.on = false
	s.ended = time.Now()
}

func (s *spell) set(on bool) {
	if on {
		s.begin()
	} else if s.on {
		s.end()
	}
}

// within reports whether the spell is on, or has ended less than d ago.
func (s *spell) within(d time.Duration) bool { return s.on || time.Since(s.ended) < d }

// endRecoveries is told of each write. It ends the exceptions for reverted disks and for a primary's
// shutdown once the copies have caught up. Stories that revert disks have only one dataset.
func (w *world) endRecoveries(volume string) {
	for _, m := range w.machines {
		if m.pool.reverted.on && w.isCopiedSince(volume, m.pool.reverted.began) {
			m.pool.reverted.end()
		}
	}
	l := w.ledgerOf(volume)
	stopping := slices.ContainsFunc(w.machines, func(m *machine) bool { return m.on && m.stopping })
	if l.interrupted.on && !stopping && w.isGroupCopiedSince(l, l.interrupted.began) {
		l.interrupted.end()
	}
}

func (w *world) isGroupCopiedSince(l *ledger, since time.Time) bool {
	return !slices.ContainsFunc(w.usedVolumes(l), func(volume string) bool { return !w.isCopiedSince(volume, since) })
}

// isCopiedSince reports whether the primary and all standbys are on, and have a write that was made
// after a moment and is not given up. It reads the disks, not the product's reports.
func (w *world) isCopiedSince(volume string, since time.Time) bool {
	l := w.ledgerOf(volume)
	name, d := w.datasetOf(volume)
	if len(d.GetStandbys()) == 0 || d.Phase != registry.DatasetPhase_DATASET_SERVING {
		return false
	}
	for _, id := range append(d.Standbys, d.Primary) {
		m := w.machineOf(registry.MachineID(id))
		has, _ := m.copyOf(name, volume)
		if !m.on || !l.writes[has].at.After(since) || len(l.lacks(l.current[volume], has)) > 0 {
			return false
		}
	}
	return true
}

// wantVerdict runs a check on a made-up event, and takes back the rules that it finds broken.
func (w *world) wantVerdict(event string, wantBroken bool, check func()) {
	before := len(w.wrong)
	check()
	isBroken := len(w.wrong) > before
	w.wrong = w.wrong[:before]
	if isBroken != wantBroken {
		w.broken("%s breaks a rule: %t, want %t", event, isBroken, wantBroken)
	}
}

//test:norace it simulates clusters
func TestExceptionsEnd(t *testing.T) {
	for name, story := range map[string]func(replicatedPair){
		"reverted disk": revertEnds, "unfit machine": unfitEnds, "clone": rivalryEnds,
	} {
		t.Run(name, func(t *testing.T) { tellOfPair(t, func(*layout) {}, story) })
	}
}

func revertEnds(p replicatedPair) {
	l := p.ledgers["cp2"]
	handOverWithoutLastWrite := func() {
		p.primary.systemd.writes(l.main(), p.primary.systemd.runs[l.main()], false)
		current := l.current[l.kind]
		p.checkPromotion(l.kind, l.kind, p.datasetNow(l.kind), &registry.Dataset{Primary: string(p.standby.id)})
		l.current[l.kind] = current
	}
	p.primary.pool.reverted.begin()
	p.wantVerdict("a loss right after the revert", false, handOverWithoutLastWrite)
	p.run(30 * time.Second)
	p.wantVerdict("a loss after the copies have caught up", true, handOverWithoutLastWrite)
}

func unfitEnds(p replicatedPair) {
	leave := func() { p.checkPlaces("cp2.service", []*machine{p.primary}, nil) }
	remove := func(metadata ...string) {
		settings := registry.Encode(&registry.Settings{MetadataRemoved: metadata})
		p.noteSettings(registry.Event{Record: registry.Record{Key: registry.SettingsKey(p.primary.id), Value: settings}})
	}
	remove(tier)
	p.wantVerdict("a move from an unfit machine", false, leave)
	remove()
	p.run(slack)
	p.wantVerdict("a move from a machine that fits again", true, leave)
}

// rivalryEnds starts a copy without a drop-in, so only the operator's file forbids it.
func rivalryEnds(p replicatedPair) {
	const u = "cp2.service"
	second := p.newSystemd(p.standby)
	second.runs[u] = &running{file: p.textFor(u)}
	start := func() { second.onlyCopy(u) }
	giveIdentity := func(boot string) {
		alive := registry.Encode(&registry.Alive{Incarnation: boot})
		p.primary.checkIdentity(registry.Event{Deleted: true})
		p.primary.checkIdentity(registry.Event{Record: registry.Record{Key: registry.AliveKey(p.primary.id), Value: alive}})
	}
	giveIdentity(p.primary.name + "-clone1-boot1")
	p.wantVerdict("a second copy while a clone has the identity", false, start)
	giveIdentity(p.primary.incarnation())
	p.run(fencedWithin)
	p.wantVerdict("a second copy after the original is back", true, start)
}
