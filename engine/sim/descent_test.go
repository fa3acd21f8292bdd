package sim

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// replicatedPair is a unit that keeps writing to a volume with one standby.
type replicatedPair struct {
	*world
	primary, standby *machine
}

func (w *world) startPair(keys string) replicatedPair {
	l := w.ledgers["cp2"]
	l.copies += keys
	w.submitGroup(l)
	w.keepWriting()
	w.run(30 * time.Second)
	d := w.datasetNow("cp2")
	return replicatedPair{w, w.machineOf(registry.MachineID(d.Primary)), w.machineOf(registry.MachineID(d.Standbys[0]))}
}

func (p replicatedPair) wantOn(m *machine) {
	if p.run(time.Minute); len(m.mountsOf("cp2")) == 0 {
		p.broken("the unit does not run on %s: %v", m.name, p.datasetNow("cp2"))
	}
}

func (p replicatedPair) wantOperator() {
	if p.run(time.Minute); !strings.Contains(p.datasetNow("cp2").Waits, "clusterctl volume promote") {
		p.broken("no operator is asked: %v", p.datasetNow("cp2"))
	}
	p.promote("cp2")
	p.wantOn(p.standby)
}

// revertPrimary keeps the standby out of reach for a time.
func (p replicatedPair) revertPrimary(apart time.Duration) {
	image := p.primary.pool.Image()
	p.run(time.Minute)
	if apart > 0 {
		p.standby.pool.blocked = time.Now().Add(apart)
		p.standby.pool.disturb(apart)
	}
	p.primary.setBack(image)
	p.primary.boot()
	p.run(apart)
}

func (p replicatedPair) isolatePrimary() {
	p.primary.cut, p.primary.pool.blocked = true, time.Now().Add(time.Hour)
	p.primary.spread()
}

func (p replicatedPair) blackOut() {
	for _, m := range p.machines {
		m.powerOff()
	}
	p.run(10 * time.Minute)
}

func (p replicatedPair) bootAllButPrimary() {
	for _, m := range p.machines {
		if m != p.primary {
			m.boot()
		}
	}
}

// restoreToBeforePair starts the unit again while the machines with its copies are off.
func (w *world) restoreToBeforePair() replicatedPair {
	w.run(10 * time.Second)
	w.backUp(40 * time.Second)
	p := w.startPair("")
	p.primary.powerOff()
	p.standby.powerOff()
	w.run(30 * time.Second)
	w.submit("cp2.service")
	w.run(time.Minute)
	return p
}

// lostSpan is the time from the first write that the unit's volume lacks to the last.
func (l *ledger) lostSpan() time.Duration {
	var first, last time.Time
	for n := 1; n < len(l.writes); n++ {
		if len(l.lacks(l.current[l.kind], state(n))) == 0 {
			continue
		}
		if last = l.writes[n].at; first.IsZero() {
			first = last
		}
	}
	return last.Sub(first)
}

var descentStories = []struct {
	name, event string
	story       func(*world)
}{
	{"a reverted holder yields", "was set back", func(w *world) {
		p := w.startPair("")
		p.revertPrimary(0)
		p.wantOn(p.standby)
	}},
	{"also to a standby that returns later", "was set back", func(w *world) {
		p := w.startPair("")
		p.revertPrimary(20 * time.Second)
		p.wantOn(p.standby)
	}},
	{"but not after MaxLoss", "the writes that it lacks are kept", func(w *world) {
		p := w.startPair("")
		p.revertPrimary(2 * time.Minute)
		p.wantOn(p.primary)
		w.copiesSettled()
	}},
	{"a partition", "takes over", func(w *world) {
		p := w.startPair("")
		p.isolatePrimary()
		p.wantOn(p.standby)
	}},
	{"a partition with manual fencing", "takes over", func(w *world) {
		p := w.startPair("\nFencing=manual")
		p.isolatePrimary()
		w.run(50 * time.Second)
		p.primary.powerOff()
		w.dead = p.primary
		w.confirmDead()
		p.wantOperator()
	}},
	{"a blackout", "all made after", func(w *world) {
		p := w.startPair("")
		p.blackOut()
		p.bootAllButPrimary()
		p.wantOn(p.standby)
	}},
	{"a blackout in which the standby is reverted", "all made after", func(w *world) {
		p := w.startPair("")
		image := p.standby.pool.Image()
		w.run(time.Minute)
		p.blackOut()
		p.standby.setBack(image)
		p.bootAllButPrimary()
		p.wantOperator()
	}},
	{"the holder's service hangs, and the standby restarts", "all made after", func(w *world) {
		p := w.startPair("")
		p.primary.pool.Freeze(time.Hour)
		w.run(2 * time.Minute)
		p.standby.startReplicator()
		p.primary.powerOff()
		p.wantOperator()
	}},
	{"the holder's service hangs while the standby is off", "all made after", func(w *world) {
		p := w.startPair("")
		p.primary.pool.Freeze(time.Hour)
		p.standby.powerOff()
		w.run(3 * time.Minute)
		p.primary.powerOff()
		p.standby.boot()
		p.wantOperator()
	}},
	{"the copies return to a registry that is older than their unit", "restored", func(w *world) {
		p := w.restoreToBeforePair()
		p.standby.boot()
		p.primary.boot()
		p.wantOn(p.primary)
	}},
	{"the holder that returns no longer fits", "restored", func(w *world) {
		p := w.restoreToBeforePair()
		p.primary.unfit = true
		p.settings("take the tier from", p.primary, &registry.Settings{Version: registry.RecordVersion})
		p.standby.boot()
		p.primary.boot()
		p.wantOn(p.standby)
	}},
	{"only the standby returns, and is slow to read its pool", "restored", func(w *world) {
		p := w.restoreToBeforePair()
		w.dead = p.primary
		w.confirmDead()
		p.standby.boot()
		p.standby.pool.Freeze(20 * time.Second)
		p.wantOperator()
	}},
}

// TestNewestDataWins also compares the loss that an event names with the writes that are lost.
//
//test:norace it simulates many clusters
func TestNewestDataWins(t *testing.T) {
	named := regexp.MustCompile(`takes over from \S+; up to (\d+) s of writes are lost`)
	for _, tt := range descentStories {
		t.Run(tt.name, func(t *testing.T) {
			for seed := range oneIfShort(3) {
				l := newLedger("cp2", false)
				o := simulation(func(w *world) {
					w.ledgers = map[string]*ledger{"cp2": l}
					w.found()
					w.run(copiesTroubled) // until then, new terms meet random faults
					tt.story(w)
				}, 0).Tell(t, seed+1, true)
				if len(o.Wrong) > 0 || !strings.Contains(o.Story, tt.event) {
					t.Fatalf("want no broken rule, and the event %q:\n%s", tt.event, o.Story)
				}
				if strings.Contains(o.Story, "clusterd-copies.service does not answer event=failed") {
					t.Fatalf("a unit counts as failed while its holder waits for the standby:\n%s", o.Story)
				}
				if match := named.FindStringSubmatch(o.Story); match != nil {
					if seconds, _ := strconv.Atoi(match[1]); l.lostSpan() > time.Duration(seconds)*time.Second {
						t.Fatalf("the writes of %v are lost:\n%s", l.lostSpan(), o.Story)
					}
				}
			}
		})
	}
}
