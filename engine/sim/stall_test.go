package sim

import (
	"context"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/service/replicator/hostsim"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// TestHungDisksLoseNothing is TestConfirmedWritesSurvive with disks that hang for a while.
//
//test:norace it simulates many clusters
//test:data confirmed writes
func TestHungDisksLoseNothing(t *testing.T) { simulation((*world).liveWithHungDisks, 60).Run(t) }

func (w *world) liveWithHungDisks() {
	r := w.dice("callers")
	l := newLedger(pick(r, "cp2", "cp2", "cp3"), false)
	l.always = r.sometimes(2)
	defer w.addCallers(l).end()
	hang := mishap{"hung disk", func(w *world, m *machine) {
		r := w.dice("hang")
		m.delayDisk(pick(r, hostsim.Frozen, hostsim.Dead), 20*time.Second+r.upTo(30*time.Second))
	}}
	ofPrimary := mishap{"holder's hung disk", func(w *world, _ *machine) { w.strikePrimary(hang) }}
	w.liveWithLedgers(false, []mishap{hang, ofPrimary}, l)
	w.checkConfirmed(l)
}

func (m *machine) delayDisk(how hostsim.Delay, lasts time.Duration) {
	if !m.on {
		return
	}
	m.say("%s: the disk keeps all waiting for %v", m.name, lasts.Round(time.Second))
	m.pool.SetDelay(how)
	if m.pool.Hangs() {
		m.pool.hangEnds = time.Now().Add(lasts)
	}
	m.pool.disturb(lasts)
	m.after(lasts, func() { m.pool.SetDelay(hostsim.NoDelay) })
}

func (m *machine) hasHungDisk() bool { return m.pool != nil && m.pool.Hangs() }

// isStalled goes by the fault, and after its end by a report that is not withdrawn yet.
func (m *machine) isStalled(dataset string) bool {
	report, _ := registry.Decode[registry.DatasetReplica](m.latest[registry.ReplicaReportsOf(m.id)+dataset]) // or none
	hasHung := !m.pool.hangEnds.IsZero() && report.HasHungDisk()
	return m.pool.failsSends || m.pool.Killed() || hasHung || time.Since(m.pool.hangEnds) < lateMax+slack
}

// halt is [agent.Config.Halt]. It waits for systemd, like the real one.
func (s *systemd) halt(ctx context.Context, units []unit.Name) error {
	if err := s.tell(ctx, "halt "+join(units), func() {}); err != nil {
		return err
	}
	_, err := s.killNow(ctx, units...)
	return err
}

// awaitDisk keeps a unit from leaving a machine whose disk hangs.
func (s *systemd) awaitDisk(ctx context.Context) {
	for s.machine.hasHungDisk() && backoff.Sleep(ctx, time.Second) {
	}
}

func (m *machine) failSends() {
	m.pool.failsSends = true
	m.pool.Inject(func(operation, _ string) error { return map[string]error{"Send": syscall.EIO}[operation] })
}

// wantPrimaryFor wants no election, and the unit's first run to go on.
func (g grantStory) wantPrimaryFor(d time.Duration) {
	term := g.datasetNow(g.l.kind).Term
	g.run(d)
	g.wantSameRun("though it is not to be replaced")
	if now := g.datasetNow(g.l.kind); now.Term.Compare(term) != 0 {
		g.broken("a term has begun: %s", describe(now))
	}
}

// wantTakeover also wants the former primary to hold the volume again once it is sound.
func (g grantStory) wantTakeover() {
	g.wantPrimaryFor(29 * time.Second)
	g.wantOnWithin(15*time.Second, g.standby, g.third)
	if !g.idle {
		g.wantConfirmsWithin(35 * time.Second)
	}
	g.primary.pool.SetDelay(hostsim.NoDelay)
	g.primary.pool.Inject(nil)
	g.run(20 * time.Second)
	g.moveVolume(g.l.kind, g.primary)
	g.wantOnWithin(time.Minute, g.primary)
	if d := g.datasetNow(g.l.kind); len(d.Dismissals) > 0 {
		g.broken("a dismissal is left: %v", d.Dismissals)
	}
}

// dropRoute leaves a plain Copies=.
func (g grantStory) dropRoute() {
	g.idle = true
	g.l.copies, _, _ = strings.Cut(g.l.copies, "\nRoute=")
	g.submit(g.l.main())
	g.run(time.Minute)
	g.forgetConfirmed()
}

const hungEvent = "had taken no writes for"

var stallStories = []struct {
	name, kind, keys string
	always           bool
	event            string
	tell             func(grantStory)
}{
	{name: "a frozen holder", kind: "cp2", always: true, event: hungEvent, tell: func(g grantStory) {
		g.primary.delayDisk(hostsim.Frozen, time.Hour)
		g.wantTakeover()
	}},
	{name: "a dead disk", kind: "cp3", keys: "\nMaxLoss=20s", event: vouchingEvent, tell: func(g grantStory) {
		g.primary.delayDisk(hostsim.Dead, time.Hour)
		g.wantTakeover()
	}},
	{name: "without a route", kind: "cp2", keys: "\nMaxLoss=20s", event: hungEvent, tell: func(g grantStory) {
		g.dropRoute()
		g.run0 = g.primary.systemd.runs[g.l.main()]
		g.primary.delayDisk(hostsim.Frozen, time.Hour)
		g.wantTakeover()
	}},
	{name: "a power cut in the hang", kind: "cp2", keys: "\nMaxLoss=20s", event: hungEvent, tell: func(g grantStory) {
		g.primary.delayDisk(hostsim.Frozen, time.Hour)
		g.run(28 * time.Second)
		g.primary.powerOff()
		g.wantOnWithin(20*time.Second, g.standby)
	}},
	{name: "a hang without the registry", kind: "cp2", keys: "\nMaxLoss=20s", event: hungEvent, tell: func(g grantStory) {
		g.primary.delayDisk(hostsim.Frozen, time.Hour)
		g.primary.cutOff()
		g.wantOnWithin(50*time.Second, g.standby)
	}},
	{name: "the kill takes long", kind: "cp2", tell: func(g grantStory) {
		g.primary.delayDisk(hostsim.Frozen, time.Hour)
		g.primary.systemd.busy = time.Now().Add(time.Minute)
		g.run(55 * time.Second)
		g.wantWaits("that it has killed the units")
		g.wantOnWithin(15*time.Second, g.standby)
	}},
	{name: "a thaw before the kill is done", kind: "cp2", tell: func(g grantStory) {
		g.primary.delayDisk(hostsim.Frozen, 50*time.Second)
		g.primary.systemd.busy = time.Now().Add(time.Minute)
		g.run(70 * time.Second)
		g.wantOnWithin(0, g.primary)
		g.wantConfirmsWithin(20 * time.Second)
	}},
	{name: "a short freeze", kind: "cp2", tell: func(g grantStory) {
		g.primary.delayDisk(hostsim.Frozen, 25*time.Second)
		g.wantPrimaryFor(time.Minute)
	}},
	{name: "a busy holder", kind: "cp2", always: true, tell: func(g grantStory) {
		g.primary.delayDisk(hostsim.Busy, time.Hour)
		g.wantPrimaryFor(time.Minute)
	}},
	{name: "a full holder", kind: "cp2", always: true, tell: func(g grantStory) {
		g.write(g.dataset().Stretch)
		g.primary.pool.Resize(0)
		g.wantPrimaryFor(time.Minute)
	}},
	{name: "manual fencing", kind: "cp2", keys: "\nFencing=manual", tell: func(g grantStory) {
		g.primary.delayDisk(hostsim.Frozen, time.Hour)
		g.wantPrimaryFor(time.Minute)
		g.wish("volume promote", "cp2", func(d *registry.Dataset) bool {
			d.AcceptLoss = true
			return true
		})
		g.wantOnWithin(10*time.Second, g.standby)
	}},
	{name: "no standby may be promoted", kind: "cp2", tell: func(g grantStory) {
		g.third.block(time.Hour)
		g.standby.block(time.Hour)
		g.run(20 * time.Second)
		g.primary.delayDisk(hostsim.Frozen, time.Hour)
		g.wantPrimaryFor(time.Minute)
	}},
	{name: "the standby turns out unfit", kind: "cp2", keys: "\nMaxLoss=20s", always: true, tell: func(g grantStory) {
		g.primary.failSends()
		g.run(time.Minute)
		g.primary.pool.Inject(nil)
		g.wantConfirmsWithin(30 * time.Second)
		g.wantSameRun("though no standby could take over")
	}},
	{name: "sends fail", kind: "cp2", always: true, event: "can't send its snapshots", tell: func(g grantStory) {
		g.primary.failSends()
		g.wantTakeover()
	}},
	{name: "sends hang", kind: "cp2", always: true, event: "can't send its snapshots", tell: func(g grantStory) {
		g.primary.pool.failsSends = true
		g.primary.pool.SendsHang.Store(true)
		g.wantPrimaryFor(2 * time.Minute)
		g.wantOnWithin(time.Minute, g.standby)
	}},
	{name: "sends fail, and nobody waits", kind: "cp2", always: true, tell: func(g grantStory) {
		g.idle = true
		g.run(time.Minute)
		g.primary.failSends()
		g.primary.systemd.writes(g.l.main(), g.run0, false)
		g.wantPrimaryFor(time.Minute)
	}},
	{name: "the service stays down", kind: "cp2", always: true, event: "stays down", tell: func(g grantStory) {
		g.primary.pool.Crash()
		g.wantPrimaryFor(29 * time.Second)
		g.wantOnWithin(10*time.Second, g.standby)
	}},
	{name: "the same without a route", kind: "cp2", tell: func(g grantStory) {
		g.dropRoute()
		g.run0 = g.primary.systemd.runs[g.l.main()]
		g.primary.pool.Crash()
		g.wantPrimaryFor(time.Minute)
	}},
	{name: "a cordoned standby", kind: "cp2", always: true, event: hungEvent, tell: func(g grantStory) {
		g.settings("cordon", g.standby, &registry.Settings{Version: registry.RecordVersion, Cordon: true})
		g.primary.delayDisk(hostsim.Frozen, time.Hour)
		g.wantOnWithin(time.Minute, g.third)
		g.wantConfirmsWithin(20 * time.Second)
	}},
	{name: "no other machine can run the unit", kind: "cp2", always: true, tell: func(g grantStory) {
		g.settings("cordon", g.standby, &registry.Settings{Version: registry.RecordVersion, Cordon: true})
		g.settings("cordon", g.third, &registry.Settings{Version: registry.RecordVersion, Cordon: true})
		g.primary.delayDisk(hostsim.Frozen, time.Hour)
		g.wantPrimaryFor(time.Minute)
	}},
	{name: "shared storage hangs", kind: "cp2", always: true, tell: func(g grantStory) {
		g.standby.delayDisk(hostsim.Dead, 60*time.Second)
		g.primary.delayDisk(hostsim.Dead, 65*time.Second)
		g.wantPrimaryFor(80 * time.Second)
		g.wantConfirmsWithin(20 * time.Second)
	}},
	{name: "a successor hangs", kind: "cp2", always: true, event: "stays on", tell: func(g grantStory) {
		g.moveVolume("cp2", g.standby)
		for i := 0; i < 1000 && g.datasetNow("cp2").Phase != registry.DatasetPhase_DATASET_HANDING_OVER; i++ {
			g.run(10 * time.Millisecond)
		}
		g.standby.delayDisk(hostsim.Frozen, time.Hour)
		g.run(5 * time.Second)
		g.wantOnWithin(20*time.Second, g.primary)
		g.wantConfirmsWithin(20 * time.Second)
		g.standby.pool.SetDelay(hostsim.NoDelay)
		g.run(20 * time.Second)
		g.moveVolume("cp2", g.standby)
		g.wantOnWithin(time.Minute, g.standby)
	}},
	{name: "a hung standby", kind: "cp3", always: true, tell: func(g grantStory) {
		g.standby.delayDisk(hostsim.Frozen, time.Hour)
		g.wantConfirmsWithin(20 * time.Second)
		g.wantPrimaryFor(time.Minute)
	}},
	{name: "an election without it", kind: "cp3", always: true, tell: func(g grantStory) {
		g.standby.delayDisk(hostsim.Dead, time.Hour)
		g.primary.powerOff()
		g.wantOnWithin(20*time.Second, g.third)
	}},
}

//test:norace it simulates clusters
//test:data the holder's lease
func TestPrimaryIsReplacedOnlyForItsOwnFault(t *testing.T) {
	for _, tt := range stallStories {
		t.Run(tt.name, func(t *testing.T) {
			for _, seed := range []uint64{1, 3}[:oneIfShort(2)] {
				l := newLedger(tt.kind, false)
				l.always = tt.always
				l.copies += tt.keys
				o := simulation(func(w *world) { w.tellOfGrants(l, tt.tell) }, 0).Tell(t, seed, true)
				if !strings.Contains(o.Story, tt.event) {
					o.Wrong = append(o.Wrong, "the story lacks: "+tt.event)
				}
				if len(o.Wrong) > 0 {
					t.Fatalf("seed %d breaks a rule: %s\n%s", seed, o.Wrong[0], o.Story)
				}
			}
		})
	}
}
