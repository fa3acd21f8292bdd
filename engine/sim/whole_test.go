package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/service/replicator/hostsim"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// TestGroupsStayWhole has groups of several units and volumes, which volumes join and leave.
//
//test:norace it simulates many clusters
//test:data groups of volumes
func TestGroupsStayWhole(t *testing.T) {
	simulation((*world).liveInGroups, 200, 76, 7000032, 997896724, 997896764, 997896834, 41000004, 41000087,
		41000384, 741809184, 752738451).Run(t)
}

// TestGroupsOutliveARestore restores the registry in each story that has faults, so that its records
// are older than the groups.
//
//test:norace it simulates many clusters
//test:data groups in a restored registry
func TestGroupsOutliveARestore(t *testing.T) {
	simulation(func(w *world) { w.regroup(true) }, 20, 43000041, 43000044, 43000264, 43000284, 44000021, 45000318,
		45000413, 45000459, 180811382, 528223383).Run(t)
}

// TestVolumesOutliveTheirDisks has disks that are set back, break or fill up, and machines that
// stop fitting.
//
//test:norace it simulates many clusters
//test:data broken disks
func TestVolumesOutliveTheirDisks(t *testing.T) {
	simulation((*world).liveOnBadDisks, 100, 41000085, 41000120, 41000394, 180811782, 1012190421).Run(t)
}

// TestRevertedPrimaryLooksFirst sets a primary's disk back, and boots it before it is missed. Nothing
// else goes wrong, so the rules allow no start on the older data.
//
//test:norace it simulates many clusters
//test:data reverted disks
func TestRevertedPrimaryLooksFirst(t *testing.T) {
	simulation(func(w *world) {
		l := newLedger("cp2", false)
		l.vary(w.dice("layout"))
		w.ledgers = map[string]*ledger{l.kind: l}
		w.found()
		w.run(copiesTroubled) // until then, new terms meet random faults
		p := w.startPair("")
		p.revertPrimary(0)
		p.wantOn(p.standby)
	}, 10).Run(t)
}

func (w *world) liveInGroups() { w.regroup(false) }

func (w *world) regroup(alwaysRestores bool) {
	r := w.dice("groups")
	l := newLedger(pick(r, "cp2", "cp2", "cp3"), r.sometimes(4))
	if l.vary(r); r.sometimes(4) {
		l.side, l.wasApart = untied, true
	}
	w.liveWithLedgers(!l.faultless && (r.sometimes(5) || alwaysRestores), regroupings, l)
}

func (w *world) liveOnBadDisks() {
	r := w.dice("disks")
	l := newLedger(pick(r, "cp2", "cp2", "cp3"), false)
	if r.sometimes(3) {
		l.vary(r)
	}
	first := pick(r, diskMishaps...)
	onPrimary := mishap{"holder's " + first.text, func(w *world, _ *machine) { w.strikePrimary(first) }}
	w.liveWithLedgers(false, []mishap{onPrimary, pick(r, diskMishaps...)}, l)
}

func (l *layout) vary(r dice) {
	l.extras, l.volumeFiles = pick(r, nil, []string{"-log"}, []string{"-log"}), r.sometimes(2)
	l.side, l.buffers = pick(r, noSide, noSide, byPod, byMachineOf, byVolume), r.sometimes(4)
}

var regroupings = []mishap{
	{"volume joins or leaves", func(w *world, _ *machine) {
		l, ending := w.ledgers[w.someGroup()], pick(w.dice("ending"), "-log", "-new")
		if i := slices.Index(l.extras, ending); i >= 0 {
			l.extras = slices.Delete(l.extras, i, i+1)
		} else {
			l.extras = append(l.extras, ending)
		}
		w.submitCompanions(l)
		w.order("change the volumes of", l.main(), func(_ *registry.Unit, text string) string { return text })
	}},
	{"unit joins or leaves", func(w *world, _ *machine) {
		l, tie := w.ledgers[w.someGroup()], pick(w.dice("tie"), byMachineOf, byVolume)
		switch {
		case l.side == noSide:
			l.side = tie
			w.submitGroup(l)
		case l.wasApart:
			if l.side != untied {
				tie = untied
			}
			l.side = tie
			w.order("change the tie of", unit.Name(l.kind+"-side.service"), func(_ *registry.Unit, text string) string { return text })
		}
	}},
}

var diskMishaps = []mishap{
	{"disk set back", func(w *world, m *machine) {
		image, r := m.pool.Image(), w.dice("set back")
		w.say("%s: an image of its disk is taken", m.name)
		w.after(min(r.upTo(time.Minute), copiesTroubled-time.Since(w.began)), func() { m.setBack(image) })
	}},
	{"broken pool", func(w *world, m *machine) {
		if !m.on || m.pool.failed {
			return
		}
		m.breakPool()
		if lasts := w.dice("repair").upTo(2 * time.Minute); time.Since(w.began)+lasts < copiesTroubled {
			w.after(lasts, m.repairPool)
		}
	}},
	{"full pool", func(w *world, m *machine) {
		r := w.dice("full pool")
		w.say("%s: its pool is full", m.name)
		m.pool.Resize(pick[int64](r, 0, hostsim.SpareBytes/2))
		lasts := min(r.upTo(time.Minute), copiesTroubled-time.Since(w.began))
		m.pool.disturb(lasts)
		w.after(lasts, func() {
			w.say("%s: its pool has room", m.name)
			m.pool.Resize(hostsim.SizeBytes)
		})
	}},
	{"machine stops fitting", func(w *world, m *machine) {
		m.unfit = !m.unfit
		text := map[bool]string{true: "take the tier from", false: "give the tier back to"}[m.unfit]
		w.settings(text, m, &registry.Settings{Version: registry.RecordVersion, Cordon: m.lastSettings.GetCordon(), Drain: m.lastSettings.GetDrain()})
	}},
}

// setBack reverts the disk, as the snapshot of a virtual machine does. The machine is often back
// before it is missed.
func (m *machine) setBack(to hostsim.Image) {
	m.cutPower(pick(m.dice("back"), 2*time.Second, 30*time.Second))
	m.say("%s: its disk is set back", m.name)
	lost := m.storedWrites()
	m.pool.SetBack(to)
	m.pool.reverted.begin()
	m.lost = time.Now()
	for _, other := range m.machines {
		for w := range other.storedWrites() {
			delete(lost, w)
		}
	}
	for w := range lost {
		w.excused = true
	}
}

func (m *machine) breakPool() {
	m.say("%s: its pool breaks", m.name)
	m.pool.Sync()
	m.pool.Break()
	m.pool.failed = true
}

func (m *machine) repairPool() {
	m.cutPower(5 * time.Second)
	m.say("%s: its pool is repaired", m.name)
	m.pool.Repair()
	m.pool.failed = false
}
