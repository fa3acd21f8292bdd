package sim

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/service/replicator/hostsim"
	"github.com/clusterd/clusterd/registry"
)

// TestAlwaysMeansTwoMachines is TestConfirmedWritesSurvive with confirm=always, and with bursts,
// full pools and broken pools as well. Each confirmed write must be on two disks.
//
//test:norace it simulates many clusters
//test:data confirmed writes
func TestAlwaysMeansTwoMachines(t *testing.T) {
	simulation((*world).liveWithStrictCallers, 120, 98126507, 98126621, 938016089).Run(t)
}

func (w *world) liveWithStrictCallers() {
	r := w.dice("callers")
	l := newLedger(pick(r, "cp2", "cp2", "cp3"), false)
	l.always = true
	l.buffers = r.sometimes(2)
	defer w.addCallers(l).end()
	burst := mishap{"burst", func(w *world, _ *machine) { w.burst(w.dice("burst").upTo(50 * time.Second)) }}
	sparesPools := func(m mishap) bool { return !strings.Contains(m.text, "pool") }
	ofPools := slices.DeleteFunc(slices.Clone(diskMishaps), sparesPools)
	more := []mishap{burst, pick(r, ofPools...), standbyThenPrimary, primaryReboot, primaryAndOneStandbyApart}
	w.liveWithLedgers(false, more, l)
	w.checkConfirmed(l)
}

// burst makes the next stream to each machine take long. Heartbeats pass as usual.
func (w *world) burst(lasts time.Duration) {
	w.say("a burst takes %v", lasts.Round(time.Second))
	for _, m := range w.machines {
		m.pool.burstEnds = time.Now().Add(lasts)
		m.pool.disturb(lasts)
	}
}

// wantConfirmsWithin waits until a new write is confirmed.
func (g grantStory) wantConfirmsWithin(most time.Duration) {
	for began := time.Now(); g.l.confirmedSince(began) == 0; g.run(time.Second) {
		if time.Since(began) > most {
			g.broken("no write is confirmed in %v: %s", most, describe(g.datasetNow(g.l.kind)))
			return
		}
	}
}

// wantPause wants all requests to be refused before they are forwarded.
func (g grantStory) wantPause() {
	g.run(time.Minute) // the requests under way end
	confirmed := len(g.l.confirmed)
	refused := g.refused
	unsent := g.unsent
	g.run(20 * time.Second)
	if len(g.l.confirmed) > confirmed || g.refused > refused || g.unsent == unsent {
		g.broken("requests are forwarded, though none can be confirmed")
	}
}

func (g grantStory) drainForGood(m *machine) {
	g.settings("drain", m, &registry.Settings{Version: registry.RecordVersion, Cordon: true, Drain: true})
}

// letThirdGetAhead slows the streams to the first of two standbys, and returns while that is still in sync.
func (g grantStory) letThirdGetAhead() {
	g.standby.pool.burstEnds = time.Now().Add(20 * time.Second)
	for range 100 {
		g.run(100 * time.Millisecond)
		if has, _ := g.standby.copyOf(g.l.kind, g.l.kind); g.third.hasNewer(g.l.kind, g.l.kind, has) {
			return
		}
	}
	g.broken("%s does not get ahead", g.third.name)
}

// imageOf returns a machine's disk, and lets writes be confirmed that the image lacks.
func (g grantStory) imageOf(m *machine) hostsim.Image {
	image := m.pool.Image()
	g.wantConfirmsWithin(20 * time.Second)
	return image
}

// revertStandbyUnseen also cuts the primary's power for good.
func (g grantStory) revertStandbyUnseen() {
	image := g.imageOf(g.standby)
	g.primary.powerOff()
	g.standby.setBack(image)
	g.standby.boot()
}

// revertPrimaryUnseen returns the writes that were confirmed before, which the rules then ignore.
func (g grantStory) revertPrimaryUnseen() []state {
	image := g.imageOf(g.primary)
	g.standby.block(time.Hour)
	g.primary.setBack(image)
	g.primary.boot()
	return g.forgetConfirmed()
}

func (g grantStory) forgetConfirmed() (confirmed []state) {
	confirmed = g.l.confirmed
	g.l.confirmed = nil
	return confirmed
}

// partBranches lets a reverted primary confirm writes, and then meet the standby that has the earlier ones.
func (g grantStory) partBranches() (earlier []state) {
	earlier = g.revertPrimaryUnseen()
	g.wantConfirmsWithin(45 * time.Second)
	g.run(10 * time.Second)
	g.standby.block(0)
	g.run(time.Minute)
	g.wantWaits("both copies may have confirmed writes")
	return earlier
}

const (
	vouchingEvent = "none that the ingress has confirmed"
	lapseEvent    = "answers are confirmed without a standby"
)

var twoCopiesStories = []struct {
	name, kind, keys string
	always           bool
	event, never     string // what the story must have, and what it must not
	tell             func(grantStory)
}{
	{name: "a burst within an answer's wait", kind: "cp2", event: vouchingEvent, never: ": alone", tell: func(g grantStory) {
		g.burst(18 * time.Second)
		g.run(17 * time.Second)
		g.primary.powerOff()
		g.wantOnWithin(20*time.Second, g.standby)
	}},
	{name: "a longer burst", kind: "cp2", event: "has their writes", tell: func(g grantStory) {
		g.burst(50 * time.Second)
		g.wantServiceFor(90 * time.Second)
		if d := g.datasetNow("cp2"); g.alone == 0 || d.Lapses != 1 || d.LapseUnixMs != 0 {
			g.broken("%d answers went alone, in %d lapses", g.alone, d.Lapses)
		}
	}},
	{name: "the holder can't send for a while", kind: "cp2", never: lapseEvent, tell: func(g grantStory) {
		ends := time.Now().Add(12 * time.Second)
		g.primary.pool.Inject(func(operation, _ string) error {
			if operation == "Send" && time.Now().Before(ends) {
				return syscall.EIO
			}
			return nil
		})
		g.wantServiceFor(50 * time.Second)
	}},
	{name: "a death in a long burst", kind: "cp2", always: true, event: vouchingEvent, tell: func(g grantStory) {
		g.burst(110 * time.Second)
		g.wantPause()
		g.primary.powerOff()
		g.wantOnWithin(20*time.Second, g.standby)
	}},
	{name: "the same with MaxLoss", kind: "cp2", keys: "\nMaxLoss=30s", always: true, tell: func(g grantStory) {
		g.burst(110 * time.Second)
		g.wantPause()
		g.primary.powerOff()
		g.run(30 * time.Second)
		g.wantWaits("MaxLoss=30s")
	}},
	{name: "a dead standby is replaced at once", kind: "cp2", event: lapseEvent, tell: func(g grantStory) {
		g.standby.powerOff()
		g.wantServiceFor(40 * time.Second)
		g.primary.powerOff()
		g.standby.boot()
		g.wantOnWithin(30*time.Second, g.third)
	}},
	{name: "a lapse ends with its holder", kind: "cp2", event: "may be among them", tell: func(g grantStory) {
		g.third.block(30 * time.Second)
		g.standby.block(30 * time.Second)
		g.run(20 * time.Second)
		g.primary.powerOff()
		g.run(30 * time.Second)
		g.promote("cp2")
		g.forgetConfirmed()
		g.run(30 * time.Second)
		if g.datasetNow("cp2").Lapses != 2 {
			g.broken("the end of the new holder's lapse vouches for the writes of the lost holder's")
		}
	}},
	{name: "a full standby, too", kind: "cp2", always: true, never: lapseEvent, tell: func(g grantStory) {
		g.standby.pool.Resize(0)
		g.wantConfirmsWithin(30 * time.Second)
	}},
	{name: "a second death", kind: "cp2", always: true, event: vouchingEvent, never: lapseEvent, tell: func(g grantStory) {
		g.primary.powerOff()
		g.wantConfirmsWithin(35 * time.Second)
		g.standby.powerOff()
		g.primary.boot()
		g.wantOnWithin(30*time.Second, g.third)
		g.wantConfirmsWithin(30 * time.Second)
	}},
	{name: "a death in the holder's drain", kind: "cp2", always: true, event: vouchingEvent, tell: func(g grantStory) {
		g.standby.pool.Freeze(2 * time.Second) // so the hand-over can't end
		g.drainForGood(g.primary)
		g.run(time.Second)
		g.primary.powerOff()
		g.wantConfirmsWithin(35 * time.Second)
	}},
	{name: "a drained standby that is dead", kind: "cp2", always: true, tell: func(g grantStory) {
		g.standby.powerOff()
		g.run(time.Second)
		g.drainForGood(g.standby)
		g.wantConfirmsWithin(30 * time.Second)
	}},
	{name: "a witness with a read-only pool", kind: "cp2", always: true, tell: func(g grantStory) {
		g.primary.cutPower(time.Second)
		g.standby.breakPool()
		g.wantConfirmsWithin(45 * time.Second)
	}},
	{name: "a full witness", kind: "cp2", always: true, tell: func(g grantStory) {
		g.primary.cutPower(time.Second)
		g.standby.pool.Resize(0)
		g.wantConfirmsWithin(45 * time.Second)
	}},
	{name: "a full witness of a reverted holder", kind: "cp2", always: true, tell: func(g grantStory) {
		g.revertPrimaryUnseen()
		g.standby.pool.Resize(0)
		g.run(20 * time.Second)
		g.standby.block(0)
		g.wantPause()
	}},
	{name: "a dropped standby that is ahead", kind: "cp3", event: vouchingEvent, tell: func(g grantStory) {
		g.letThirdGetAhead()
		g.l.copies = "2" + g.l.copies[1:]
		g.submit(g.l.main())
		g.run(200 * time.Millisecond)
		if d := g.datasetNow("cp3"); !slices.Contains(d.Dropped, string(g.third.id)) {
			g.broken("%s is not dropped: %s", g.third.name, describe(d))
		}
		g.primary.powerOff()
		g.wantOnWithin(25*time.Second, g.third)
	}},
	{name: "no machine for a standby", kind: "cp2", always: true, tell: func(g grantStory) {
		g.third.block(time.Hour)
		g.standby.block(time.Hour)
		g.wantPause()
		g.primary.powerOff()
		g.wantOnWithin(20*time.Second, g.standby)
		g.run(10 * time.Second)
		g.write(g.dataset().Stretch) // as if its check had just passed
		g.wantPause()
	}},
	{name: "one of two standbys is enough", kind: "cp3", always: true, tell: func(g grantStory) {
		g.standby.powerOff()
		g.wantServiceFor(40 * time.Second)
	}},
	{name: "a reverted standby", kind: "cp2", always: true, tell: func(g grantStory) {
		g.revertStandbyUnseen()
		g.run(time.Minute)
		g.wantWaits("was not seen since a reboot")
	}},
	{name: "another copy's proof", kind: "cp3", always: true, event: vouchingEvent, tell: func(g grantStory) {
		g.revertStandbyUnseen()
		g.wantOnWithin(40*time.Second, g.third)
	}},
	{name: "a standby that was seen after its reboot", kind: "cp2", always: true, tell: func(g grantStory) {
		g.third.block(time.Hour)
		g.standby.cutPower(time.Second)
		g.wantConfirmsWithin(30 * time.Second)
		g.primary.powerOff()
		g.wantOnWithin(25*time.Second, g.standby)
	}},
	{name: "no proof, no claim", kind: "cp2", event: "only if no disk was reverted", tell: func(g grantStory) {
		g.revertStandbyUnseen()
		g.forgetConfirmed()
		g.wantOnWithin(40*time.Second, g.standby)
	}},
	{name: "a reverted holder waits for its witness", kind: "cp2", always: true, tell: func(g grantStory) {
		earlier := g.revertPrimaryUnseen()
		g.wantPause()
		g.standby.block(0)
		g.wantOnWithin(30*time.Second, g.standby)
		g.l.confirmed = append(g.l.confirmed, earlier...)
	}},
	{name: "a person gives the witness up", kind: "cp2", always: true, tell: func(g grantStory) {
		g.standby.powerOff()
		g.primary.cutPower(time.Second)
		g.wantPause()
		g.dead = g.standby
		g.confirmDead()
		g.wantConfirmsWithin(30 * time.Second)
	}},
	{name: "a person keeps the later branch", kind: "cp2", event: "an operator has chosen", tell: func(g grantStory) {
		g.partBranches()
		g.moveVolume("cp2", g.primary)
		g.wantConfirmsWithin(30 * time.Second)
	}},
	{name: "or the earlier one", kind: "cp2", event: "confirmed writes may be among them", tell: func(g grantStory) {
		earlier := g.partBranches()
		g.wish("volume promote", "cp2", func(d *registry.Dataset) bool {
			d.AcceptLoss = true
			return true
		})
		g.wantOnWithin(30*time.Second, g.standby)
		g.l.confirmed = earlier
		g.wantConfirmsWithin(30 * time.Second)
	}},
}

//test:norace it simulates clusters
//test:data confirmed writes
func TestConfirmedWritesAreOnTwoMachines(t *testing.T) {
	for _, tt := range twoCopiesStories {
		t.Run(tt.name, func(t *testing.T) {
			for _, seed := range []uint64{1, 3}[:oneIfShort(2)] {
				l := newLedger(tt.kind, false)
				l.always = tt.always
				l.copies += tt.keys
				o := simulation(func(w *world) { w.tellOfGrants(l, tt.tell) }, 0).Tell(t, seed, true)
				if !strings.Contains(o.Story, tt.event) {
					o.Wrong = append(o.Wrong, "the story lacks: "+tt.event)
				}
				if tt.never != "" && strings.Contains(o.Story, tt.never) {
					o.Wrong = append(o.Wrong, "the story has: "+tt.never)
				}
				if len(o.Wrong) > 0 {
					t.Fatalf("seed %d breaks a rule: %s\n%s", seed, o.Wrong[0], o.Story)
				}
			}
		})
	}
}
