package sim

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine/controller/volume/replica"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// TestOneWriterAndTheNewestCopy has units write to replicated volumes, while operators move and
// promote those, and everything goes wrong. The rules are in copies_rules_test.go.
//
//test:norace it simulates many clusters
//test:data one writer
func TestOneWriterAndTheNewestCopy(t *testing.T) {
	simulation((*world).liveWithCopies, 240, 971, 200093, 200176, 203166, 205270, 211084, 214475, 217006, 217812,
		219786).Run(t)
}

// TestUnitLeavesItsFormerVolume gives a unit another volume, and moves that to a standby of the
// former one.
//
//test:norace it simulates a cluster
func TestUnitLeavesItsFormerVolume(t *testing.T) {
	const u = "cp3.service"
	o := simulation(func(w *world) {
		w.ledgers = map[string]*ledger{"cp3": newLedger("cp3", true)}
		w.found()
		w.order(submit, u, func(next *registry.Unit, _ string) string {
			next.Target = registry.Target_LAUNCHED
			return layout{kind: "cp3-old", copies: "3"}.files()["cp3-old.service"]
		})
		w.run(20 * time.Second)
		w.order("stop", u, func(next *registry.Unit, _ string) string { next.Target = registry.Target_INACTIVE; return "" })
		w.run(20 * time.Second)
		w.submit(u)
		w.run(20 * time.Second)
		w.moveVolume("cp3", w.machineOf(registry.MachineID(w.datasetNow("cp3-old").Standbys[0])))
		w.run(time.Minute)
		w.settled(time.Now())
	}, 0).Tell(t, 1, true)
	if len(o.Wrong) > 0 {
		t.Error(o.Story)
	}
}

// copiesTroubled is for how long things go wrong.
const copiesTroubled = 3 * time.Minute

// plannedMoves lose no write.
var plannedMoves = []mishap{
	{"volume move", func(w *world, m *machine) { w.moveVolume(w.someGroup(), m) }},
	mishapCalled("drain"),
	{"reboots", func(w *world, _ *machine) {
		if w.years != nil {
			w.orderReboots()
		}
	}},
	{"command", func(w *world, _ *machine) {
		r := w.dice("command")
		c := commands[pick(r, 0, 1, 1, 2, 4)] // none destroys or breaks it
		if names := w.namesOutsideSet(); len(names) > 0 {
			w.order(c.text, pick(r, names...), c.do)
		}
	}},
}

var copyMishaps = []mishap{
	{"volume promote", func(w *world, _ *machine) { w.promote(w.someGroup()) }},
	{"holder's power cut", func(w *world, _ *machine) { w.strikePrimary(mishapCalled("power cut")) }},
	{"holder's partition", func(w *world, _ *machine) { w.strikePrimary(mishapCalled("partition")) }},
	{"blocked streams", func(w *world, m *machine) {
		m.pool.blocked = time.Now().Add(w.dice("blocked").upTo(2 * time.Minute))
		m.pool.disturb(time.Until(m.pool.blocked))
		w.say("%s: streams are blocked for %v", m.name, time.Until(m.pool.blocked).Round(time.Second))
	}},
	{"busy keeper", func(w *world, m *machine) {
		lasts := w.dice("busy").upTo(20 * time.Second)
		m.pool.Freeze(lasts)
		m.pool.disturb(lasts)
		w.say("%s: the keeper is busy for %v", m.name, lasts.Round(time.Second))
	}},
	{"hung freezer", func(_ *world, m *machine) { m.hangFreezer() }},
	{"keeper's crash", func(w *world, m *machine) {
		if m.on {
			w.say("%s: the keeper crashes", m.name)
			m.startReplicator()
		}
	}},
}

func mishapCalled(text string) mishap {
	return mishaps[slices.IndexFunc(mishaps, func(m mishap) bool { return m.text == text })]
}

// disturbTerm is told of each new term. Random faults would seldom meet an election or a hand-over,
// which take a moment.
func (w *world) disturbTerm(volume string) {
	r := w.dice("term of " + volume)
	l := w.ledgerOf(volume)
	if fault := l.atNextTerm; fault != nil {
		l.atNextTerm = nil
		fault()
	}
	if l.faultless || l.scripted {
		return
	}
	if time.Since(w.began) > copiesTroubled-10*time.Second || r.sometimes(2) {
		return
	}
	returns := []mishap{{"all return", func(w *world, _ *machine) {
		for _, m := range w.machines {
			m.heal()
			m.flow()
			m.boot()
		}
	}}}
	what, m := pick(r, pick(r, returns, plannedMoves, copyMishaps, mishaps)...), pick(r, w.machines...)
	w.after(r.upTo(pick(r, 20*time.Millisecond, 2*time.Second)), func() { what.do(w, m) })
}

func (w *world) liveWithCopies() {
	r := w.dice("copies")
	faultless := r.sometimes(6)
	var all []*ledger
	for _, kind := range pick(r, []string{"cp2"}, []string{"cp2"}, []string{"cp3"}, []string{"cp2", "cp3"}) {
		l := newLedger(kind, faultless)
		l.buffers = r.sometimes(3)
		all = append(all, l)
	}
	w.liveWithLedgers(!faultless && r.sometimes(2), nil, all...)
}

// liveWithLedgers runs groups under the faults of all simulations of replicated volumes, and some more.
func (w *world) liveWithLedgers(restores bool, more []mishap, all ...*ledger) {
	r, faultless := w.dice("ledgers"), all[0].faultless
	w.ledgers = map[string]*ledger{}
	if !restores {
		w.years = newYears(false)
	}
	w.found()
	for _, m := range w.machines {
		m.enlist()
	}
	for _, l := range all {
		w.ledgers[l.kind] = l
		w.after(r.upTo(10*time.Second), func() { w.submitGroup(l) })
	}
	w.keepWriting()
	for range 4 + r.IntN(12) {
		what, m := pick(r, plannedMoves...), pick(r, w.machines...)
		if !faultless && r.sometimes(2) {
			what = pick(r, copyMishaps...)
		}
		if len(more) > 0 && r.sometimes(3) {
			what = pick(r, more...)
		}
		w.after(r.upTo(copiesTroubled-10*time.Second), func() { what.do(w, m) })
	}
	if restores {
		w.after(r.upTo(time.Minute), func() { w.backUp(r.upTo(copiesTroubled - time.Minute)) })
	}
	if faultless {
		w.run(copiesTroubled)
	} else {
		w.suffer(copiesTroubled)
	}
	w.recoverCopies()
	since := time.Now()
	if w.run(100 * time.Second); !w.endless {
		w.settled(since)
		w.copiesSettled()
	}
}

// recoverCopies ends the faults of replicators, and lets an operator start all units as the manual says.
func (w *world) recoverCopies() {
	for _, m := range w.machines {
		m.pool.blocked = time.Time{}
	}
	w.run(time.Minute)
	for end := time.Now().Add(10 * rebootLimit); w.years != nil && w.changing() && time.Now().Before(end) && !w.endless; {
		w.run(time.Second)
	}
	if w.restores > 0 {
		w.adopt()
	}
	w.run(time.Second)
	for _, kind := range w.groups() {
		w.submitCompanions(w.ledgers[kind])
	}
	for _, u := range w.namesOutsideSet() {
		if w.unitNow(u).Target != registry.Target_LAUNCHED && w.unitNow(u).StoppedFor == "" { // it was stopped, or the backup lacks it
			w.submit(u)
		}
	}
	for range 3 {
		w.run(20 * time.Second)
		w.followAdvice()
	}
	w.moveToPlainVolumes()
	w.restartToJoin()
	if w.restores > 0 {
		w.adopt() // a unit that waited for its volume has gone on with the text that it had
	}
	if slices.ContainsFunc(w.machines, func(m *machine) bool { return !m.on || m.pool.failed }) {
		w.run(replica.ReplaceAfter)
	}
	w.idle = true // the primary of a busy volume renews its report now and then
}

func (w *world) groups() []string { return slices.Sorted(maps.Keys(w.ledgers)) }

// someGroup returns a kind, which is also the name of the group's first volume.
func (w *world) someGroup() string { return pick(w.dice("volume"), w.groups()...) }

func (w *world) strikePrimary(with mishap) {
	if d := w.datasetNow(w.someGroup()); d != nil {
		with.do(w, w.machineOf(registry.MachineID(d.Primary)))
	}
}

// datasetNow is a volume's record; nil if there is none.
func (w *world) datasetNow(volume string) *registry.Dataset {
	_, d := w.datasetOf(volume)
	return d
}

func (w *world) datasetOf(volume string) (name string, _ *registry.Dataset) {
	all := w.datasets()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if slices.Contains(all[name].Volumes, volume) {
			return name, all[name]
		}
	}
	return volume, nil
}

func (w *world) datasets() map[string]*registry.Dataset {
	all := map[string]*registry.Dataset{}
	for key, rec := range w.latest {
		if name, is := strings.CutPrefix(key, registry.DatasetsPrefix); is {
			all[name] = datasetIn(rec)
		}
	}
	return all
}

func datasetIn(rec registry.Record) *registry.Dataset {
	if rec.Key == "" {
		return nil
	}
	d, err := registry.Decode[registry.Dataset](rec)
	if err != nil {
		panic(err)
	}
	return d
}

// wish changes a volume's record as the API does, if that agrees.
func (w *world) wish(text, volume string, agrees func(*registry.Dataset) bool) {
	if name, d := w.datasetOf(volume); d != nil && agrees(d) {
		key := registry.DatasetKey(name)
		if _, err := w.commit([]registry.Precondition{{Key: key, Modified: w.latest[key].Modified}},
			d.Puts(name)); err == nil {
			w.say("operator: %s", text)
		}
	}
}

func (w *world) moveVolume(volume string, to *machine) {
	w.wish("volume move "+volume+" "+to.name, volume, func(d *registry.Dataset) bool {
		d.MoveTo, d.Declined = string(to.id), ""
		elsewhere := d.Phase == registry.DatasetPhase_DATASET_HANDING_OVER && d.Successor != d.MoveTo && d.Primary != d.MoveTo
		return !d.InElection() && !elsewhere && w.machineOf(registry.MachineID(d.Primary)).there()
	})
}

func (w *world) promote(volume string) {
	w.wish("volume promote "+volume, volume, func(d *registry.Dataset) bool {
		d.AcceptLoss = true
		return d.InElection()
	})
}

// followAdvice gives the commands that the records of waiting volumes name. A machine whose
// clusterd was stopped before it died needs a confirmation, too.
func (w *world) followAdvice() {
	for _, m := range w.machines {
		if m.awaitsPredecessor() {
			w.confirmDeathOf(m)
		}
	}
	all := w.datasets()
	awaitsDead := func(u unit.Name) bool {
		return w.dead != nil && strings.Contains(string(w.latest[registry.PendingKey(u)].Value), "may have its volume")
	}
	if len(all) == 0 && w.diedWhileAway() || slices.ContainsFunc(w.names, awaitsDead) {
		w.confirmDead()
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		switch waits := all[name].Waits; {
		case len(all[name].Volumes) == 0: // they have joined another dataset, so there is none to promote
		case strings.Contains(waits, "clusterctl volume promote"):
			w.promote(all[name].Volumes[0])
		case w.dead != nil && slices.Contains(all[name].Witnesses, string(w.dead.id)):
			w.confirmDead()
		case w.diedWhileAway(), w.dead != nil && strings.HasSuffix(waits, "confirm-dead "+w.dead.name):
			w.confirmDead()
		}
	}
}

// moveToPlainVolumes follows the advice for a unit whose plain volume was left behind while it was
// not loaded. Datasets must come together without an operator.
func (w *world) moveToPlainVolumes() {
	for _, u := range w.namesOutsideSet() {
		if !strings.Contains(string(w.latest[registry.PendingKey(u)].Value), "move it to one machine") {
			continue
		}
		for _, m := range w.machines {
			volume := u.Prefix()
			_, there := stateIn(m.pool.Store.Volumes().Dir(volume))
			if _, pooled := m.pool.Store.Volumes().Pooled(volume); there && !pooled {
				w.moveVolume(kindOf(u), m)
				w.run(time.Minute)
			}
		}
	}
}

// restartToJoin follows the advice of status for a plain volume whose unit ran before it got copies.
func (w *world) restartToJoin() {
	all := w.datasets()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		d := all[name]
		isPlain := func(volume string) bool { return slices.Contains(d.Outside, volume) }
		if d.JoinsNow || d.JoinWaits != "" || !slices.ContainsFunc(d.Joining, isPlain) {
			continue
		}
		running := slices.DeleteFunc(slices.Clone(w.namesOutsideSet()), func(u unit.Name) bool {
			return !slices.Contains(d.Users, string(u)) || w.activeRun(u) == nil
		})
		for _, u := range running {
			w.order("stop", u, func(next *registry.Unit, _ string) string {
				next.Target = registry.Target_LOADED
				return ""
			})
		}
		w.run(20 * time.Second)
		for _, u := range running {
			w.submit(u)
		}
	}
}

// awaitsPredecessor says that a machine has booted at a new address, after it died with its clusterd stopped.
func (m *machine) awaitsPredecessor() bool {
	away, _ := registry.Decode[registry.Away](m.latest[registry.AwayKey(m.id)])
	recorded, _ := registry.Decode[registry.Machine](m.latest[registry.MachineKey(m.id)])
	diedWhileAway := away.GetIncarnation() != "" && !away.GetShutdown()
	return m.on && diedWhileAway && recorded.GetAddress() != m.record().Address
}

func (w *world) diedWhileAway() bool {
	return w.dead != nil && w.latest[registry.AwayKey(w.dead.id)].Key != ""
}

// confirmDead is clusterctl machine confirm-dead, for the machine that doesn't come back.
func (w *world) confirmDead() { w.confirmDeathOf(w.dead) }

func (w *world) confirmDeathOf(m *machine) {
	w.hasConfirmedDeath = true
	w.write(func() { w.say("operator: confirm-dead %s", m.name) }, func() []registry.Op {
		mark := &registry.Away{SinceUnixMs: time.Now().UnixMilli(), Shutdown: true, ConfirmedBy: "operator"}
		if stored, isAway := w.latest[registry.AwayKey(m.id)]; isAway {
			old, _ := registry.Decode[registry.Away](stored)
			mark.SinceUnixMs = old.SinceUnixMs
			mark.Incarnation = old.Incarnation
		}
		return []registry.Op{{Key: registry.AwayKey(m.id), Value: registry.Encode(mark)}}
	})
}
